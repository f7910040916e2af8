import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** RoundTrip BOOTSTRAP NAME: aborts one transaction, commits another, and reads them in a group. */
public class RoundTrip {
    public static void main(String[] arguments) throws Exception {
        String bootstrap = arguments[0], name = arguments[1];
        try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", bootstrap))) {
            var features = admin.describeFeatures().featureMetadata().get();
            expect(true, features.supportedFeatures().containsKey("metadata.version"));
            admin.createTopics(List.of(new NewTopic(name, 1, (short) 1))).all().get();
            produce(bootstrap, name);
            expect(List.of("committed"), consume(bootstrap, name));
            var offsets = admin.listConsumerGroupOffsets(name).partitionsToOffsetAndMetadata();
            expect(true, offsets.get().get(new TopicPartition(name, 0)).offset() >= 3);
        }
    }

    static void produce(String bootstrap, String name) throws Exception {
        Map<String, Object> config =
            Map.of("bootstrap.servers", bootstrap, "transactional.id", name);
        var text = new StringSerializer();
        try (var producer = new KafkaProducer<>(config, text, text)) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(name, "aborted")).get();
            producer.abortTransaction();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(name, "committed")).get();
            producer.commitTransaction();
        }
    }

    static List<String> consume(String bootstrap, String name) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "group.id", name,
            "auto.offset.reset", "earliest", "isolation.level", "read_committed");
        var text = new StringDeserializer();
        List<String> values = new ArrayList<>();
        try (var consumer = new KafkaConsumer<>(config, text, text)) {
            consumer.subscribe(List.of(name));
            for (int polls = 0; polls < 300 && values.isEmpty(); polls++) {
                consumer.poll(Duration.ofMillis(200)).forEach(record -> values.add(record.value()));
            }
            consumer.commitSync();
        }
        return values;
    }

    static void expect(Object expected, Object found) {
        if (!expected.equals(found)) {
            throw new AssertionError("expected " + expected + ", found " + found);
        }
    }
}
