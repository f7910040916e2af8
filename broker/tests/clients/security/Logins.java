import java.util.Properties;
import java.util.Scanner;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringSerializer;

/** The client of logins.sh for Java. */
public class Logins {
    static final String MODULES = "org.apache.kafka.common.security.";
    static final String TOKEN_URL = System.getenv("PROVIDER") + "/token";

    public static void main(String[] arguments) throws InterruptedException {
        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", TOKEN_URL);
        var in = new Scanner(System.in);
        while (in.hasNext()) {
            try {
                produce(properties(in.next(), in.next(), in.next(), in.next()), in.nextInt());
                System.out.println("ok");
            } catch (ExecutionException | KafkaException error) {
                System.out.println(error + ": " + error.getCause());
            }
        }
    }

    static void produce(Properties properties, int seconds)
            throws ExecutionException, InterruptedException {
        var text = new StringSerializer();
        try (var producer = new KafkaProducer<>(properties, text, text)) {
            long end = System.currentTimeMillis() + 1000L * seconds;
            do {
                producer.send(new ProducerRecord<>("logins", "record")).get();
            } while (System.currentTimeMillis() < end);
        }
    }

    static Properties properties(String address, String protocol, String mechanism, String secret) {
        var properties = new Properties();
        properties.put("bootstrap.servers", address);
        properties.put("max.block.ms", "20000");
        properties.put("security.protocol", protocol);
        properties.put("ssl.truststore.type", "PEM");
        properties.put("ssl.truststore.location", "ca.pem");
        properties.put("sasl.mechanism", mechanism);
        properties.put("sasl.jaas.config", jaas(mechanism).formatted(secret));
        if (mechanism.equals("OAUTHBEARER")) {
            properties.put("sasl.oauthbearer.token.endpoint.url", TOKEN_URL);
            properties.put("sasl.login.callback.handler.class",
                    MODULES + "oauthbearer.OAuthBearerLoginCallbackHandler");
        }
        return properties;
    }

    static String jaas(String mechanism) {
        return switch (mechanism) {
            case "PLAIN" -> MODULES + "plain.PlainLoginModule required username=app password='%s';";
            case "OAUTHBEARER" -> MODULES + "oauthbearer.OAuthBearerLoginModule required"
                    + " clientId=app clientSecret='%s'"
                    + " ssl.truststore.type=PEM ssl.truststore.location='ca.pem';";
            case "GSSAPI" -> "com.sun.security.auth.module.Krb5LoginModule required"
                    + " useKeyTab=true keyTab='svc-app.keytab' principal='svc-app' serviceName=%s;";
            default -> MODULES + "scram.ScramLoginModule required username=app password='%s';";
        };
    }
}
