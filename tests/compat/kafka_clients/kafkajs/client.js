// The commands of ../scenario.py with kafkajs. Argument: the address.
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import kafkajs from 'kafkajs';

const { Kafka, CompressionTypes, ConfigResourceTypes, Partitioners } = kafkajs;
const { CLIENT_CA, CLIENT_MECHANISM: mechanism, CLIENT_USER: username, CLIENT_PASSWORD: password } = process.env;
const kafka = new Kafka({
  ...(CLIENT_CA && { ssl: { ca: readFileSync(CLIENT_CA) }, sasl: { mechanism, username, password } }),
  brokers: process.argv[2].split(','),
  logCreator: () => ({ label, log }) => console.error(label, log.message, log.error ?? ''),
});
const admin = kafka.admin();
const producing = { createPartitioner: Partitioners.DefaultPartitioner };
const resource = (name, more) => ({ resources: [{ type: ConfigResourceTypes.TOPIC, name, ...more }] });
const show = (partition, m) =>
  `${partition},${m.timestamp},${m.key},${m.value},${m.headers.trace}@${m.offset}`;
const byPartition = (list) => list.sort((a, b) => a.partition - b.partition);
let members = [];
let seen = [];
let transactional, transaction;

function parse(text) {
  const [partition, timestamp, key, value, trace] = text.split(',');
  return { partition: +partition, timestamp: +timestamp, key, value, headers: { trace } };
}

async function subscribed(topic, groupId) {
  const readUncommitted = process.env.CLIENT_ISOLATION === 'read_uncommitted';
  const consumer = kafka.consumer({ groupId, readUncommitted, heartbeatInterval: 200, maxWaitTimeInMs: 50 });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  return consumer;
}

const commands = {
  async create(topic, count, name, value) {
    const topics = [{ topic, numPartitions: +count, configEntries: [{ name, value }] }];
    // The library turns TOPIC_ALREADY_EXISTS into false.
    return (await admin.createTopics({ topics, waitForLeaders: false })) ? 'ok' : 'error 36';
  },
  grow: (topic, count) => admin.createPartitions({ topicPartitions: [{ topic, count: +count }] }),
  delete: (topic) => admin.deleteTopics({ topics: [topic] }),
  async partitions(topic) {
    const { topics } = await admin.fetchTopicMetadata();
    return topics.find(({ name }) => name === topic)?.partitions.length ?? 0;
  },
  async config(topic, name) {
    const { resources } = await admin.describeConfigs(resource(topic, { configNames: [name] }));
    return resources[0].configEntries.map((entry) => entry.configValue);
  },
  async alter(topic, name, value) {
    await admin.alterConfigs(resource(topic, { configEntries: [{ name, value }] }));
  },
  async produce(topic, codec, mode, ...records) {
    const producer = kafka.producer({ ...producing, idempotent: mode === 'idempotent' });
    const messages = records.map(parse);
    const compression = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP }[codec];
    await producer.connect();
    const sent = await producer.send({ topic, messages, compression });
    await producer.disconnect();
    const next = Object.fromEntries(sent.map((each) => [each.partition, +each.baseOffset]));
    return messages.map(({ partition }) => next[partition]++);
  },
  // The library reads only in groups.
  async read(topic, last) {
    const consumer = await subscribed(topic, `kafkajs-${topic}`);
    const offset = await commands.offset(topic, '-2');
    const found = [];
    consumer.on(consumer.events.GROUP_JOIN, () => consumer.seek({ topic, partition: 0, offset }));
    await new Promise((resolve) => consumer.run({
      async eachMessage({ partition, message }) {
        found.push(show(partition, message));
        if (message.offset === last) resolve();
      },
    }));
    await consumer.disconnect();
    return found;
  },
  async offset(topic, timestamp) {
    const end = { '-1': 'high', '-2': 'low' }[timestamp];
    if (end) return byPartition(await admin.fetchTopicOffsets(topic))[0][end];
    return byPartition(await admin.fetchTopicOffsetsByTimestamp(topic, +timestamp))[0].offset;
  },
  trim: (topic, offset) => admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset }] }),
  async join(topic, group) {
    const consumer = await subscribed(topic, group);
    const member = { consumer, count: 0 };
    members.push(member);
    consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
      member.count = payload.memberAssignment[topic]?.length ?? 0;
    });
    consumer.run({
      async eachBatch(work) {
        work.resolveOffset(work.batch.lastOffset());
        await work.heartbeat();
        await work.commitOffsetsIfNecessary(work.uncommittedOffsets());
        seen.push(...work.batch.messages.map((message) => show(work.batch.partition, message)));
      },
    });
  },
  assigned: () => members.map(({ count }) => count),
  consumed: () => seen.sort(),
  async leave() {
    await Promise.all(members.map(({ consumer }) => consumer.disconnect()));
    [members, seen] = [[], []];
  },
  async describe(group) {
    const [found] = (await admin.describeGroups([group])).groups;
    return [found.state.toLowerCase(), found.members.length];
  },
  async committed(groupId, topic) {
    const [found] = await admin.fetchOffsets({ groupId, topics: [topic] });
    return byPartition(found.partitions).map(({ offset }) => offset);
  },
  listed: async (group) => (await admin.listGroups()).groups.some(({ groupId }) => groupId === group),
  async forget(group) {
    await admin.deleteGroups([group]);
  },
  async transact(transactionalId, timeout) {
    transactional = kafka.producer({ ...producing, transactionalId, transactionTimeout: +timeout, idempotent: true });
    await transactional.connect();
    // The library takes the id over at its first transaction.
    await (await transactional.transaction()).abort();
  },
  async write(topic, consumerGroupId, offset, ...records) {
    transaction = await transactional.transaction();
    await transaction.send({ topic, messages: records.map(parse) });
    const partitions = [0, 1].map((partition) => ({ partition, offset }));
    await transaction.sendOffsets({ consumerGroupId, topics: [{ topic, partitions }] });
  },
  end: (outcome) => transaction[outcome](),
};

await admin.connect();
for await (const line of createInterface({ input: process.stdin })) {
  const [verb, ...words] = line.split(' ');
  try {
    console.log([(await commands[verb](...words)) ?? 'ok'].flat().join(' '));
  } catch (error) {
    console.error(error);
    console.log(`error ${(error.errors?.[0] ?? error).code ?? error.message}`);
  }
}
process.exit();
