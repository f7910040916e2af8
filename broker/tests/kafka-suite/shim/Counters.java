package shim;

import com.yammer.metrics.core.Gauge;

import kafka.server.BrokerServer;
import kafka.server.KafkaBroker;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.util.Map;

/** Kafka's counters of logins, read from their equivalents on a broker's page for Prometheus. */
public class Counters {
    static final String PORT = "METRICS";
    static final String EXPIRED = "ringlane_sasl_sessions_expired_total";
    static final Map<String, String> EQUIVALENTS =
            Map.of(
                    "successful-authentication-total", "ringlane_sasl_logins_total",
                    "failed-authentication-total", "ringlane_sasl_logins_failed_total",
                    "successful-reauthentication-total", "ringlane_sasl_reauthentications_total",
                    "failed-reauthentication-total", "ringlane_sasl_reauthentications_failed_total",
                    "expired-connections-killed-count", EXPIRED);

    public static long of(KafkaBroker broker, String name) {
        if (!EQUIVALENTS.containsKey(name)) throw Test.internal("metric:" + name);
        return read(Node.all.get(((BrokerServer) broker).sharedServer()), EQUIVALENTS.get(name));
    }

    /** Stands for a gauge in the JVM's registry, over all brokers of the calling test. */
    public static Gauge<Double> gauge(String name) {
        if (!name.equals("ExpiredConnectionsKilledCount")) throw Test.internal("gauge:" + name);
        return new Gauge<>() {
            @Override
            public Double value() {
                return Test.current().nodes.stream()
                        .filter(it -> it.isBroker && it.lives())
                        .mapToDouble(it -> read(it, EXPIRED))
                        .sum();
            }
        };
    }

    static long read(Node node, String metric) {
        try (var page =
                URI.create("http://127.0.0.1:" + node.ports.port(PORT) + "/metrics")
                        .toURL()
                        .openStream()) {
            return new String(page.readAllBytes())
                    .lines()
                    .filter(line -> line.startsWith(metric + " ") || line.startsWith(metric + "{"))
                    .map(line -> Long.parseLong(line.substring(line.lastIndexOf(' ') + 1)))
                    .reduce(Long::sum)
                    .orElseThrow(() -> new AssertionError("the broker has no metric " + metric));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
