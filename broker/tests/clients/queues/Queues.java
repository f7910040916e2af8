import java.time.Duration;
import java.util.*;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

/** Queues BOOTSTRAP NAME CHECK [PID]: one check of share groups. NAME is its topic and group. */
public class Queues {
    static final Duration POLL = Duration.ofMillis(100);
    static final StringDeserializer TEXT = new StringDeserializer();
    static String bootstrap, name;
    static Admin admin;
    static Producer<String, String> producer;

    public static void main(String[] arguments) throws Exception {
        bootstrap = arguments[0];
        name = arguments[1];
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap);
        admin = Admin.create(config);
        producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        configure("share.auto.offset.reset", "earliest");
        create(name, Map.of());
        switch (arguments[2]) {
            case "basics" -> basics();
            case "waits" -> waits();
            default -> failover(Long.parseLong(arguments[3]));
        }
    }

    static void basics() throws Exception {
        var first = new TopicPartition(name, 0);
        create("dlq." + name, Map.of("errors.deadletterqueue.group.enable", "true"));
        configure("errors.deadletterqueue.topic.name", "dlq." + name);
        configure("errors.deadletterqueue.copy.record.enable", "true");
        List.of("a", "b", "c").forEach(value -> producer.send(record(0, value)));
        try (var consumer = join(1)) {
            take(consumer, "a/1", AcknowledgeType.RELEASE);
            take(consumer, "a/2", AcknowledgeType.RENEW);
            take(consumer, "a/2", AcknowledgeType.ACCEPT);
            take(consumer, "b/1", AcknowledgeType.REJECT);
        }
        await(() -> offsets().get(first).lag().equals(Optional.of(1L)));
        expectDeadLetter("b", "1");
        admin.alterShareGroupOffsets(name, Map.of(first, 1L)).all().get();
        try (var consumer = join(1)) {
            take(consumer, "b/1", AcknowledgeType.ACCEPT);
        }
        admin.deleteShareGroupOffsets(name, Set.of(name)).all().get();
        expect(null, offsets().get(first));
        admin.deleteShareGroups(List.of(name)).all().get();
    }

    static void expectDeadLetter(String value, String offset) {
        Map<String, Object> config =
            Map.of("bootstrap.servers", bootstrap, "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(config, TEXT, TEXT)) {
            consumer.assign(List.of(new TopicPartition("dlq." + name, 0)));
            var letter = consumer.poll(Duration.ofSeconds(30)).iterator().next();
            expect(value, letter.value());
            expect(offset, new String(letter.headers().lastHeader("__dlq.errors.offset").value()));
        }
    }

    static void waits() throws Exception {
        configure("ringlane.share.delay.max.ms", "3600000");
        configure("ringlane.share.retry.backoff.ms", "700");
        long began = System.currentTimeMillis();
        for (String delay : List.of("3000000", "2000")) {
            var record = record(0, delay);
            record.headers().add("ringlane-delay-ms", delay.getBytes());
            producer.send(record);
        }
        try (var consumer = join(1)) {
            long delivered = take(consumer, "2000/1", AcknowledgeType.RELEASE);
            expect(true, delivered >= began + 2000);
            expect(true, take(consumer, "2000/2", AcknowledgeType.ACCEPT) >= delivered + 700);
        }
    }

    static void failover(long pid) throws Exception {
        int count = 3000;
        for (int index = 0; index < count; index++) {
            producer.send(record(index % 3, "" + index));
        }
        producer.flush();
        Set<String> seen = new HashSet<>(), settled = new HashSet<>();
        var broker = ProcessHandle.of(pid).orElseThrow();
        try (var consumer = join(50)) {
            await(() -> {
                var records = consumer.poll(POLL);
                for (var record : records) {
                    expect(false, settled.contains(record.value()));
                    if (seen.add(record.value()) && seen.size() == count / 3) {
                        broker.destroyForcibly();
                    }
                    consumer.acknowledge(record);
                }
                consumer.commitSync(Duration.ofSeconds(5)).forEach((partition, error) -> {
                    var own = records.records(partition.topicPartition()).stream();
                    own.filter(it -> error.isEmpty()).forEach(it -> settled.add(it.value()));
                });
                return seen.size() == count
                    && offsets().values().stream().allMatch(it -> it.startOffset() == count / 3);
            });
        }
    }

    static ShareConsumer<String, String> join(int records) {
        Map<String, Object> config = Map.of(
            "bootstrap.servers", bootstrap, "group.id", name, "fetch.max.wait.ms", 100,
            "share.acknowledgement.mode", "explicit", "share.acquire.mode", "record_limit",
            "max.poll.records", records);
        var consumer = new KafkaShareConsumer<>(config, TEXT, TEXT);
        consumer.subscribe(List.of(name));
        return consumer;
    }

    /** Acknowledges the next record, given as value/delivery count. Returns when it arrived. */
    static long take(ShareConsumer<String, String> consumer, String expected, AcknowledgeType type)
        throws Exception {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        // A poll that starts just as a response arrives makes the client fetch the next record too,
        // which then overtakes a released one. So one poll must outlast the fetch.
        var timeout = Duration.ofSeconds(30);
        await(() -> records.addAll(consumer.poll(timeout).records(new TopicPartition(name, 0))));
        long arrived = System.currentTimeMillis();
        var record = records.get(0);
        expect(expected, record.value() + "/" + record.deliveryCount().orElseThrow());
        consumer.acknowledge(record, type);
        consumer.commitSync().values().forEach(error -> expect(Optional.empty(), error));
        return arrived;
    }

    static Map<TopicPartition, SharePartitionOffsetInfo> offsets() throws Exception {
        var listed = admin.listShareGroupOffsets(Map.of(name, new ListShareGroupOffsetsSpec()));
        return listed.partitionsToOffsetInfo(name).get();
    }

    static ProducerRecord<String, String> record(int partition, String value) {
        return new ProducerRecord<>(name, partition, null, value);
    }

    static void create(String topic, Map<String, String> configs) throws Exception {
        var created = new NewTopic(topic, Optional.of(3), Optional.empty()).configs(configs);
        admin.createTopics(List.of(created)).all().get();
    }

    static void configure(String key, String value) throws Exception {
        var change = new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
        var group = new ConfigResource(ConfigResource.Type.GROUP, name);
        admin.incrementalAlterConfigs(Map.of(group, List.of(change))).all().get();
    }

    static void await(Callable<Boolean> condition) throws Exception {
        long deadline = System.currentTimeMillis() + 60_000;
        while (!condition.call()) {
            expect(true, System.currentTimeMillis() < deadline);
        }
    }

    static void expect(Object expected, Object found) {
        if (!Objects.equals(expected, found)) {
            throw new AssertionError("expected " + expected + ", found " + found);
        }
    }
}
