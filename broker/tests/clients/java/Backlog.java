// Reads a backlog from one partition while another is idle. No fetch may wait for the idle one.

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Backlog {
    static final int RECORDS = 5_000;
    static final int MAX_WAIT_MS = 20_000;

    public static void main(String[] args) throws Exception {
        write(args[0], args[1]);
        read(args[0], args[1]);
    }

    static void write(String bootstrap, String topic) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap);
        try (var admin = Admin.create(config)) {
            admin.createTopics(List.of(new NewTopic(topic, 2, (short) 1))).all().get();
        }
        var bytes = new ByteArraySerializer();
        try (var producer = new KafkaProducer<>(config, bytes, bytes)) {
            for (int sent = 0; sent < RECORDS; sent++) {
                producer.send(new ProducerRecord<>(topic, 0, null, new byte[1000]));
            }
        }
    }

    static void read(String bootstrap, String topic) {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", bootstrap,
                "auto.offset.reset", "earliest",
                "fetch.max.wait.ms", MAX_WAIT_MS);
        var bytes = new ByteArrayDeserializer();
        var consumer = new KafkaConsumer<>(config, bytes, bytes);
        consumer.assign(List.of(new TopicPartition(topic, 0), new TopicPartition(topic, 1)));
        for (int read = 0; read < RECORDS; ) {
            int count = consumer.poll(Duration.ofMillis(MAX_WAIT_MS / 2)).count();
            if (count == 0) {
                throw new AssertionError("the consumer stalled after " + read + " records");
            }
            read += count;
        }
        consumer.close(Duration.ZERO);
    }
}
