// Serves Apache Iceberg's own REST catalog over SQLite, on loopback.
// Usage: java -cp JARS RestCatalog.java PORT DIRECTORY

import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.jdbc.JdbcCatalog;
import org.apache.iceberg.rest.RESTCatalogAdapter;
import org.apache.iceberg.rest.RESTCatalogServlet;
import org.eclipse.jetty.ee10.servlet.ServletContextHandler;
import org.eclipse.jetty.server.Server;

public class RestCatalog {
    public static void main(String[] arguments) throws Exception {
        String directory = arguments[1];
        JdbcCatalog tables = new JdbcCatalog();
        tables.setConf(new Configuration());
        tables.initialize("lake", Map.of(
            "uri", "jdbc:sqlite:" + directory + "/catalog.db",
            "warehouse", "file://" + directory,
            "jdbc.schema-version", "V1",
            // SQLite takes one writer at a time.
            "clients", "1"));
        ServletContextHandler handler = new ServletContextHandler();
        handler.addServlet(new RESTCatalogServlet(new RESTCatalogAdapter(tables)), "/*");
        int port = Integer.parseInt(arguments[0]);
        Server server = new Server(new InetSocketAddress(InetAddress.getLoopbackAddress(), port));
        server.setHandler(handler);
        server.start();
    }
}
