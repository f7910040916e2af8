import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;

/**
 * Counts the values of NAME-words into NAME-counts, and joins equal values of NAME-left and
 * NAME-right into NAME-pairs, exactly once, until it is killed: {@code WordCount HOST:PORT NAME
 * COMMIT_INTERVAL_MS STATE_DIRECTORY [KEY=VALUE ...]}.
 */
public final class WordCount {
  private WordCount() {}

  public static void main(String[] arguments) {
    String name = arguments[1];
    var config = new Properties();
    config.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, arguments[0]);
    config.put(StreamsConfig.APPLICATION_ID_CONFIG, name);
    config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
    config.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, arguments[2]);
    config.put(StreamsConfig.STATE_DIR_CONFIG, arguments[3]);
    // Every count is written, not only the last one before a commit.
    config.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
    config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
    config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
    config.put("session.timeout.ms", 6000);
    config.put("heartbeat.interval.ms", 1000);
    config.put(StreamsConfig.producerPrefix("transaction.timeout.ms"), 900_000);
    for (int i = 4; i < arguments.length; i++) {
      String[] setting = arguments[i].split("=", 2);
      config.put(setting[0], setting[1]);
    }

    var builder = new StreamsBuilder();
    KStream<String, String> words = builder.stream(name + "-words");
    words
        .groupBy((key, word) -> word)
        .count()
        .toStream()
        .map((word, count) -> KeyValue.pair(word, word + "=" + count))
        .to(name + "-counts");
    KStream<String, String> left = builder.stream(name + "-left");
    KStream<String, String> right = builder.stream(name + "-right");
    left.selectKey((key, value) -> value)
        .join(
            right.selectKey((key, value) -> value),
            (one, other) -> one + "+" + other,
            JoinWindows.ofTimeDifferenceWithNoGrace(Duration.ofDays(1)))
        .to(name + "-pairs");
    new KafkaStreams(builder.build(), config).start();
  }
}
