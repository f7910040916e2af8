// A cooperative classic consumer is joined by one with the consumer protocol, which commits in a
// transaction and leaves. Arguments: the bootstrap servers, and a name for the topic and the group.

import java.time.Duration;
import java.util.*;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;

public class Migration {
    static String bootstrap;
    static String name;
    static Admin admin;
    static final List<KafkaConsumer<String, String>> members = new ArrayList<>();

    static KafkaConsumer<String, String> member(Map<String, Object> own) {
        var settings = new HashMap<>(own);
        settings.putAll(Map.of("bootstrap.servers", bootstrap, "group.id", name));
        settings.put("enable.auto.commit", false);
        var member = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        members.add(member);
        return member;
    }

    static void require(boolean condition, String expectation) {
        if (!condition) throw new AssertionError("expected " + expectation);
    }

    static void pollUntil(String expectation, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + Duration.ofSeconds(60).toNanos();
        while (!condition.call()) {
            require(System.nanoTime() < deadline, expectation);
            var owned = new HashSet<TopicPartition>();
            members.forEach(member -> member.poll(Duration.ofMillis(10)));
            members.forEach(it -> it.assignment().forEach(p -> require(owned.add(p), "one owner")));
        }
    }

    static void expect(GroupType type, int size) throws Exception {
        pollUntil("a stable " + type + " group with " + size + " partitions each", () -> {
            if (members.stream().anyMatch(it -> it.assignment().size() != size)) return false;
            var group = admin.describeConsumerGroups(List.of(name)).all().get().get(name);
            return group.type() == type && group.groupState() == GroupState.STABLE;
        });
    }

    static void commitInTransaction(TopicPartition partition, ConsumerGroupMetadata member) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "transactional.id", name);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.sendOffsetsToTransaction(Map.of(partition, new OffsetAndMetadata(0, "kept")), member);
            producer.commitTransaction();
        }
    }

    public static void main(String[] arguments) throws Exception {
        bootstrap = arguments[0];
        name = arguments[1];
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        admin.createTopics(List.of(new NewTopic(name, 6, (short) 1))).all().get();
        var classic = member(Map.of("group.protocol", "classic", "heartbeat.interval.ms", 100,
            "partition.assignment.strategy", CooperativeStickyAssignor.class.getName()));
        classic.subscribe(List.of(name));
        expect(GroupType.CLASSIC, 6);

        var upgraded = member(Map.of("group.protocol", "consumer"));
        upgraded.subscribe(new SubscriptionPattern(name + ".*"));
        expect(GroupType.CONSUMER, 3);
        var earlierEpoch = upgraded.groupMetadata();
        member(Map.of("group.protocol", "consumer")).subscribe(List.of(name));
        expect(GroupType.CONSUMER, 2);
        var partition = upgraded.assignment().iterator().next();
        commitInTransaction(partition, earlierEpoch);

        while (members.size() > 1) members.remove(1).close();
        expect(GroupType.CLASSIC, 6);
        var committed = classic.committed(Set.of(partition)).get(partition);
        require(committed.metadata().equals("kept"), "the transaction's offset");
        classic.close();
        admin.deleteConsumerGroups(List.of(name)).all().get();
        admin.close();
    }
}
