import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A member of a share group that accepts every record: ShareMember ADDRESS GROUP TOPIC.
 *
 * <p>It prints "got TIME PARTITION OFFSET VALUE" before it accepts a record, and "done TIME PARTITION
 * OFFSET" when that was confirmed. Times are nanoseconds of the machine's monotonic clock.
 */
public class ShareMember {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", arguments[0], "group.id", arguments[1], "max.poll.records", 50);
        var text = new StringDeserializer();
        try (var consumer = new KafkaShareConsumer<>(config, text, text)) {
            consumer.setAcknowledgementCommitCallback((offsets, error) -> {
                if (error == null) {
                    var lines = new StringBuilder();
                    long now = System.nanoTime();
                    offsets.forEach((at, all) -> all.forEach(
                            offset -> lines.append("done " + now + " " + at.partition() + " " + offset + "\n")));
                    System.out.print(lines);
                }
            });
            consumer.subscribe(List.of(arguments[2]));
            while (true) {
                var records = consumer.poll(Duration.ofMillis(500));
                var lines = new StringBuilder();
                long now = System.nanoTime();
                for (var each : records) {
                    lines.append("got " + now + " " + each.partition() + " " + each.offset() + " " + each.value() + "\n");
                }
                System.out.print(lines);
                // The work, during which a kill finds the member with records in its hands.
                Thread.sleep(2L * records.count());
            }
        }
    }
}
