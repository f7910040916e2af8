// Sends one load for each line of standard input with Apache Kafka's producer and its defaults.
// A line: topic rate seconds producers linger-ms keys compression record-bytes. It prints "ready"
// once the producers have sent a first record, waits for another line, sends the load and prints
// "done".
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.Future;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Load {
    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            Map<String, Object> settings = Map.of(
                "bootstrap.servers", arguments[0], "linger.ms", words[4],
                "compression.type", words[6], "enable.metrics.push", false);
            var producers = new ArrayList<KafkaProducer<byte[], byte[]>>();
            for (int count = Integer.parseInt(words[3]); count > 0; count--) {
                var bytes = new ByteArraySerializer();
                var producer = new KafkaProducer<>(settings, bytes, bytes);
                producer.partitionsFor(words[0]);
                producer.send(new ProducerRecord<>("warm-up", new byte[1]));
                producer.flush();
                producers.add(producer);
            }
            System.out.println("ready");
            input.readLine();
            send(producers, words[0], Integer.parseInt(words[1]), Integer.parseInt(words[2]),
                Integer.parseInt(words[5]), Integer.parseInt(words[7]));
            producers.forEach(KafkaProducer::close);
            System.out.println("done");
        }
    }

    static void send(List<KafkaProducer<byte[], byte[]>> producers, String topic, int rate,
            int seconds, int keys, int recordBytes) throws Exception {
        var random = new Random(1);
        var sent = new ArrayList<Future<?>>();
        long start = System.nanoTime();
        for (int number = 0; number < rate * seconds; number++) {
            long due = start + number * 1_000_000_000L / rate;
            while (System.nanoTime() < due) LockSupport.parkNanos(due - System.nanoTime());
            // Half of a value compresses, as with the generator's --random-share 0.5.
            byte[] value = new byte[recordBytes];
            for (int at = 0; at < value.length / 2; at++) value[at] = (byte) random.nextInt();
            byte[] key = keys == 0 ? null : "%010d".formatted(random.nextInt(keys)).getBytes();
            var producer = producers.get(number % producers.size());
            sent.add(producer.send(new ProducerRecord<>(topic, key, value)));
        }
        for (var result : sent) result.get();
    }
}
