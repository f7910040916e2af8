import java.io.FileInputStream;
import java.security.KeyStore;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;

/** Prints for each NAME whether Java trusts NAME.chain from a client, given NAME.trust. */
class Verdicts {
    static X509Certificate[] read(String file) throws Exception {
        var factory = CertificateFactory.getInstance("X.509");
        var all = factory.generateCertificates(new FileInputStream(file));
        return all.toArray(new X509Certificate[0]);
    }

    public static void main(String[] names) throws Exception {
        for (String name : names) {
            var store = KeyStore.getInstance("JKS");
            store.load(null, null);
            for (var certificate : read(name + ".trust")) {
                store.setCertificateEntry("ca" + store.size(), certificate);
            }
            var factory = TrustManagerFactory.getInstance("PKIX");
            factory.init(store);
            var manager = (X509TrustManager) factory.getTrustManagers()[0];
            try {
                manager.checkClientTrusted(read(name + ".chain"), "UNKNOWN");
                System.out.println(true);
            } catch (CertificateException | RuntimeException refusal) {
                System.out.println(false);
            }
        }
    }
}
