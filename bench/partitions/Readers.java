import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteBufferDeserializer;

/** Groups of Java's consumers. It speaks the lines of reader.py, and takes several groups. */
public class Readers {
    static final long PATIENCE_NS = 30_000_000_000L;

    /** The members of one group, and what they have read since the last report. */
    static class Group {
        final int[] shares;
        IntStream.Builder waits = IntStream.builder();
        long count, digest;

        Group(String servers, String topic, String name, int members) {
            shares = new int[members];
            for (int member = 0; member < members; member++) {
                int number = member;
                Thread thread = new Thread(() -> read(servers, topic, name, number));
                thread.setDaemon(true);
                thread.start();
            }
        }

        void read(String servers, String topic, String name, int member) {
            Map<String, Object> settings = Map.of(
                "bootstrap.servers", servers, "group.id", name,
                "auto.offset.reset", "earliest", "heartbeat.interval.ms", 1000);
            var bytes = new ByteBufferDeserializer();
            var consumer = new KafkaConsumer<>(settings, bytes, bytes);
            consumer.subscribe(List.of(topic));
            while (true) {
                var records = consumer.poll(Duration.ofMillis(200));
                // On Linux, this is the monotonic clock of the load generator.
                long now = System.nanoTime();
                synchronized (this) {
                    if (records.isEmpty())
                        shares[member] = consumer.assignment().size();
                    for (var record : records) {
                        ByteBuffer value = record.value();
                        long due = value.getLong(value.limit() - 8);
                        digest += due * (record.offset() << 16 | record.partition() + 1);
                        waits.add((int) ((now - due) / 1000));
                        count++;
                    }
                }
            }
        }

        synchronized boolean isFormed(int partitions) {
            var all = IntStream.of(shares).summaryStatistics();
            return all.getSum() == partitions && all.getMax() - all.getMin() <= 1;
        }

        synchronized boolean has(long records) {
            return count >= records;
        }

        synchronized String report() {
            String found = "{\"digest\": " + Long.toUnsignedString(digest)
                + ", \"waits\": " + waits.build().boxed().toList() + "}";
            waits = IntStream.builder();
            count = digest = 0;
            return found;
        }
    }

    static double cpuSeconds() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toMillis() / 1e3;
    }

    /** The arguments are SERVERS TOPIC PARTITIONS MEMBERS GROUP... */
    public static void main(String[] words) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            System.err.println(error);
            System.exit(1);
        });
        List<Group> groups = new ArrayList<>();
        for (int at = 4; at < words.length; at++)
            groups.add(new Group(words[0], words[1], words[at], Integer.parseInt(words[3])));
        long deadline = System.nanoTime() + 2 * PATIENCE_NS;
        while (!groups.stream().allMatch(it -> it.isFormed(Integer.parseInt(words[2])))) {
            if (System.nanoTime() > deadline)
                throw new IllegalStateException("a member of a group has no partitions");
            Thread.sleep(20);
        }
        System.out.println("ready");
        var input = new BufferedReader(new InputStreamReader(System.in));
        double cpu = cpuSeconds();
        for (String line; (line = input.readLine()) != null; cpu = cpuSeconds()) {
            long records = Long.parseLong(line);
            deadline = System.nanoTime() + PATIENCE_NS;
            while (!groups.stream().allMatch(it -> it.has(records)) && System.nanoTime() < deadline)
                Thread.sleep(2);
            System.out.println(cpuSeconds() - cpu);
            input.readLine();
            System.out.println(groups.stream().map(Group::report).toList());
        }
    }
}
