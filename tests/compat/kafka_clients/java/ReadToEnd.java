import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The reader of ../../test_kafka_histories.py with Kafka's Java client. */
public class ReadToEnd {
    public static void main(String[] arguments) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", arguments[0],
            "isolation.level", arguments[1],
            "max.partition.fetch.bytes", arguments[2],
            "fetch.max.wait.ms", 20,
            "auto.offset.reset", "earliest");
        var partitions = Arrays.stream(arguments).skip(3).map(topic -> new TopicPartition(topic, 0)).toList();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(partitions);
            var ends = consumer.endOffsets(partitions);
            while (partitions.stream().anyMatch(each -> consumer.position(each) < ends.get(each))) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    var value = Objects.toString(record.value(), "");
                    System.out.printf("%s %d %s %s%n", record.topic(), record.offset(), record.key(), value);
                }
            }
            for (var each : partitions) System.out.println(each.topic() + " " + consumer.position(each));
        }
    }
}
