import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.serialization.*;

/** The commands of ../scenario.py with Kafka's Java client. Arguments: group protocol, address. */
@SuppressWarnings({"deprecation", "removal"}) // It also runs with Kafka 3.9.
public class Client {
    static final Duration POLL = Duration.ofMillis(100);
    static final ExecutorService pool = Executors.newCachedThreadPool();
    static final List<Future<?>> members = new ArrayList<>();
    static final Map<Object, Integer> counts = new ConcurrentHashMap<>();
    static final Queue<String> seen = new ConcurrentLinkedQueue<>();
    static volatile boolean leaving;
    static String protocol, address;
    static Admin admin;
    static Producer<String, String> transactional;

    public static void main(String[] arguments) {
        protocol = arguments[0];
        address = arguments[1];
        admin = Admin.create(settings(Map.of()));
        for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
            try {
                System.out.println(Objects.toString(run(lines.nextLine().split(" ")), "ok").toLowerCase());
            } catch (Exception error) {
                error.printStackTrace();
                int code = Errors.forException(error).code();
                System.out.println("error " + (code > 0 ? code : error));
            }
        }
        System.exit(0);
    }

    static Object run(String[] w) throws Exception {
        var name = w.length > 1 ? w[1] : "";
        var names = List.of(name);
        var first = new TopicPartition(name, 0);
        var resource = new ConfigResource(ConfigResource.Type.TOPIC, name);
        return switch (w[0]) {
            case "create" -> admin.createTopics(List.of(
                new NewTopic(name, Integer.parseInt(w[2]), (short) 1).configs(Map.of(w[3], w[4])))).all().get();
            case "grow" -> admin.createPartitions(
                Map.of(name, NewPartitions.increaseTo(Integer.parseInt(w[2])))).all().get();
            case "delete" -> admin.deleteTopics(names).all().get();
            case "partitions" -> admin.listTopics().names().get().contains(name)
                ? admin.describeTopics(names).allTopicNames().get().get(name).partitions().size() : 0;
            case "config" -> admin.describeConfigs(List.of(resource)).all().get().get(resource).get(w[2]).value();
            case "alter" -> admin.incrementalAlterConfigs(Map.of(resource, List.of(
                new AlterConfigOp(new ConfigEntry(w[2], w[3]), AlterConfigOp.OpType.SET)))).all().get();
            case "produce" -> produce(name, w[2], w[3], Arrays.copyOfRange(w, 4, w.length));
            case "read" -> read(first, Long.parseLong(w[2]));
            case "offset" -> admin.listOffsets(Map.of(first, OffsetSpec.forTimestamp(Long.parseLong(w[2]))))
                .all().get().get(first).offset();
            case "trim" -> admin.deleteRecords(
                Map.of(first, RecordsToDelete.beforeOffset(Long.parseLong(w[2])))).all().get();
            case "join" -> {
                members.add(pool.submit(() -> member(name, w[2])));
                yield null;
            }
            case "assigned" -> words(counts.values().stream());
            case "consumed" -> words(seen.stream().sorted());
            case "leave" -> {
                leaving = true;
                for (var member : members) member.get();
                Stream.of(members, counts.keySet(), seen).forEach(Collection::clear);
                leaving = false;
                yield null;
            }
            case "describe" -> {
                var group = admin.describeConsumerGroups(names).all().get().get(name);
                yield group.state() + " " + group.members().size();
            }
            case "committed" -> {
                var offsets = admin.listConsumerGroupOffsets(name).partitionsToOffsetAndMetadata().get();
                yield words(Stream.of(0, 1).map(n -> offsets.get(new TopicPartition(w[2], n)).offset()));
            }
            case "listed" -> admin.listConsumerGroups().all().get().stream().anyMatch(g -> g.groupId().equals(name));
            case "forget" -> admin.deleteConsumerGroups(names).all().get();
            case "transact" -> {
                transactional = producer(Map.of("transactional.id", name, "transaction.timeout.ms", w[2], "linger.ms", 0));
                transactional.initTransactions();
                yield null;
            }
            case "write" -> {
                transactional.beginTransaction();
                for (var sent : Stream.of(w).skip(4).map(text -> transactional.send(parse(name, text))).toList()) sent.get();
                var position = new OffsetAndMetadata(Long.parseLong(w[3]));
                transactional.sendOffsetsToTransaction(
                    Map.of(first, position, new TopicPartition(name, 1), position), new ConsumerGroupMetadata(w[2]));
                yield null;
            }
            case "end" -> {
                if (name.equals("commit")) transactional.commitTransaction();
                else transactional.abortTransaction();
                yield null;
            }
            default -> throw new IllegalArgumentException(w[0]);
        };
    }

    static Map<String, Object> settings(Map<String, Object> own) {
        var all = new HashMap<>(own);
        all.put("bootstrap.servers", address);
        var env = System.getenv();
        if (env.containsKey("CLIENT_PATIENCE_MS")) all.put("max.block.ms", env.get("CLIENT_PATIENCE_MS"));
        if (!env.getOrDefault("CLIENT_CA", "").isEmpty()) {
            var mechanism = env.get("CLIENT_MECHANISM");
            var login = "org.apache.kafka.common.security.%sLoginModule required username='%s' password='%s';".formatted(
                mechanism.equals("PLAIN") ? "plain.Plain" : "scram.Scram", env.get("CLIENT_USER"), env.get("CLIENT_PASSWORD"));
            all.putAll(Map.of("security.protocol", "SASL_SSL", "sasl.mechanism", mechanism, "sasl.jaas.config", login,
                "ssl.truststore.type", "PEM", "ssl.truststore.location", env.get("CLIENT_CA")));
        }
        return all;
    }

    static Producer<String, String> producer(Map<String, Object> own) {
        return new KafkaProducer<>(settings(own), new StringSerializer(), new StringSerializer());
    }

    static Consumer<String, String> consumer(Map<String, Object> own) {
        var all = settings(own);
        all.putAll(Map.of("group.protocol", protocol, "auto.offset.reset", "earliest", "enable.auto.commit", false));
        if (System.getenv("CLIENT_ISOLATION") != null) all.put("isolation.level", System.getenv("CLIENT_ISOLATION"));
        return new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
    }

    static ProducerRecord<String, String> parse(String topic, String text) {
        var f = text.split(",");
        var record = new ProducerRecord<>(topic, Integer.valueOf(f[0]), Long.valueOf(f[1]), f[2], f[3]);
        record.headers().add("trace", f[4].getBytes());
        return record;
    }

    static String produce(String topic, String codec, String mode, String[] records) throws Exception {
        var sent = new ArrayList<Future<RecordMetadata>>();
        try (var producer = producer(Map.of("compression.type", codec, "enable.idempotence", mode.equals("idempotent")))) {
            for (var text : records) sent.add(producer.send(parse(topic, text)));
        }
        var offsets = new ArrayList<Long>();
        for (var each : sent) offsets.add(each.get().offset());
        return words(offsets.stream());
    }

    static String read(TopicPartition place, long last) {
        var found = new ArrayList<String>();
        try (var consumer = consumer(Map.of("isolation.level", "read_committed"))) {
            consumer.assign(List.of(place));
            while (consumer.position(place) <= last) consumer.poll(POLL).forEach(r -> found.add(show(r)));
        }
        return words(found.stream());
    }

    static void member(String topic, String group) {
        try (var consumer = consumer(Map.of("group.id", group))) {
            consumer.subscribe(List.of(topic));
            while (!leaving) {
                var records = consumer.poll(POLL);
                if (!records.isEmpty()) consumer.commitSync();
                records.forEach(r -> seen.add(show(r)));
                counts.put(consumer, consumer.assignment().size());
            }
        }
    }

    static String show(ConsumerRecord<String, String> r) {
        var header = new String(r.headers().lastHeader("trace").value());
        return "%d,%d,%s,%s,%s@%d".formatted(r.partition(), r.timestamp(), r.key(), r.value(), header, r.offset());
    }

    static String words(Stream<?> items) {
        return items.map(String::valueOf).collect(Collectors.joining(" "));
    }
}
