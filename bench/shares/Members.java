import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Answers each line of its input. One process serves all rounds, so it stays warm.
 *
 * <p>"fill ADDRESS TOPIC RECORDS PARTITIONS" creates a topic. "work ADDRESS TOPIC RECORDS MEMBERS
 * WAIT_MS" lets a new share group work on it, and answers with the records whose acknowledgements were
 * confirmed, and the seconds that this took.
 */
public class Members {
    static final int RECORD_BYTES = 100;
    static final int HEARTBEAT_MS = 250;
    static final int ROUND_MS_MAX = 2000;

    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", words[1]));
            int records = Integer.parseInt(words[3]), count = Integer.parseInt(words[4]);
            try (var admin = Admin.create(config)) {
                System.out.println(words[0].equals("fill")
                        ? fill(admin, config, words[2], records, count)
                        : work(admin, config, words[2], records, count, words[5]));
            }
        }
    }

    static String fill(Admin admin, Map<String, Object> config, String topic, int records, int partitions)
            throws Exception {
        admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 1))).all().get();
        // The producer would wait for its timeout if a leader refused its first batch and took the second.
        var ends = new HashMap<TopicPartition, OffsetSpec>();
        for (int number = 0; number < partitions; number++) {
            ends.put(new TopicPartition(topic, number), OffsetSpec.latest());
        }
        Thread.sleep(1000);
        admin.listOffsets(ends).all().get();
        // Every batch is full, whichever server is faster.
        config.put("linger.ms", 1000);
        var bytes = new ByteArraySerializer();
        try (var producer = new KafkaProducer<>(config, bytes, bytes)) {
            for (int number = 0; number < records; number++) {
                producer.send(new ProducerRecord<>(topic, number % partitions, null, new byte[RECORD_BYTES]));
            }
        }
        return records + " 0";
    }

    static String work(
            Admin admin, Map<String, Object> config, String topic, int records, int members, String waitMs)
            throws Exception {
        String group = UUID.randomUUID().toString();
        var settings = List.of(
                set("share.auto.offset.reset", "earliest"), set("share.heartbeat.interval.ms", "" + HEARTBEAT_MS));
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), settings))
                .all().get();
        config.put("group.id", group);
        config.put("fetch.max.wait.ms", waitMs);
        var finished = new AtomicLong();
        var begun = new CountDownLatch(1);
        var done = new CountDownLatch(1);
        var threads = new ArrayList<Thread>();
        for (int number = 0; number < members; number++) {
            var bytes = new ByteArrayDeserializer();
            var consumer = new KafkaShareConsumer<>(config, bytes, bytes);
            consumer.setAcknowledgementCommitCallback((offsets, error) -> {
                if (error == null) {
                    offsets.values().forEach(each -> finished.addAndGet(each.size()));
                } else {
                    System.err.println("an acknowledgement has failed: " + error);
                }
                if (finished.get() >= records) {
                    done.countDown();
                }
            });
            consumer.subscribe(List.of(topic));
            // This joins the group. Heartbeats go on in the background.
            consumer.poll(Duration.ZERO);
            threads.add(new Thread(() -> consume(consumer, begun, done)));
            threads.get(number).start();
        }
        while (assignedMembers(admin, group) < members) {
            Thread.sleep(100);
        }
        Thread.sleep(2 * HEARTBEAT_MS + 100);
        long begin = System.nanoTime();
        begun.countDown();
        done.await(ROUND_MS_MAX, TimeUnit.MILLISECONDS);
        String answer = finished.get() + " " + (System.nanoTime() - begin) / 1e9;
        done.countDown();
        for (var thread : threads) {
            thread.join();
        }
        return answer;
    }

    static void consume(KafkaShareConsumer<byte[], byte[]> consumer, CountDownLatch begun, CountDownLatch done) {
        try (consumer) {
            begun.await();
            while (done.getCount() > 0) {
                // Each poll accepts the records of the one before.
                consumer.poll(Duration.ofMillis(20));
            }
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    static long assignedMembers(Admin admin, String group) throws InterruptedException {
        try {
            var found = admin.describeShareGroups(List.of(group)).all().get().get(group).members();
            return found.stream().filter(each -> !each.assignment().topicPartitions().isEmpty()).count();
        } catch (java.util.concurrent.ExecutionException notYet) {
            return 0;
        }
    }

    static AlterConfigOp set(String name, String value) {
        return new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
    }
}
