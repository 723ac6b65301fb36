package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

type withFranz struct{}

func (withFranz) connect(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(brokers...))...))
}

func (withFranz) show(r *kgo.Record) string {
	return show(r.Partition, r.Timestamp, r.Key, r.Value, r.Headers[0].Value, r.Offset)
}

func (f withFranz) run(verb, name string, rest []string) any {
	admin, ctx := kadm.NewClient(f.connect()), background
	defer admin.Close()
	switch verb {
	case "create":
		must(admin.CreateTopic(ctx, int32(number(rest[0])), -1, map[string]*string{rest[1]: &rest[2]}, name))
	case "grow":
		check(must(admin.UpdatePartitions(ctx, int(number(rest[0])), name))[name].Err)
	case "delete":
		must(admin.DeleteTopic(ctx, name))
	case "partitions":
		return len(must(admin.ListTopics(ctx))[name].Partitions)
	case "config":
		all := must(admin.DescribeTopicConfigs(ctx, name))[0].Configs
		return *all[slices.IndexFunc(all, func(c kadm.Config) bool { return c.Key == rest[0] })].Value
	case "alter":
		check(must(admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: rest[0], Value: &rest[1]}}, name))[0].Err)
	case "produce":
		return f.produce(name, rest[0], rest[1], rest[2:])
	case "read":
		return f.read(name, number(rest[0]))
	case "offset":
		return must(admin.ListOffsetsAfterMilli(ctx, number(rest[0]), name))[name][0].Offset
	case "trim":
		before := kadm.Offsets{name: {0: {Topic: name, At: number(rest[0])}}}
		check(must(admin.DeleteRecords(ctx, before))[name][0].Err)
	case "describe":
		group := must(admin.DescribeGroups(ctx, name))[name]
		return []any{group.State, len(group.Members)}
	case "committed":
		offsets := must(admin.FetchOffsets(ctx, name))[rest[0]]
		return []int64{offsets[0].At, offsets[1].At}
	case "listed":
		return slices.Contains(must(admin.ListGroups(ctx)).Groups(), name)
	case "forget":
		must(admin.DeleteGroup(ctx, name))
	case "transact":
		check(f.connect(kgo.TransactionalID(name)).BeginTransaction())
	default:
		return "error unknown command"
	}
	return "ok"
}

func (f withFranz) produce(topic, codec, mode string, texts []string) (offsets []int64) {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	options := []kgo.Opt{kgo.ProducerBatchCompression(codecs[codec]), kgo.RecordPartitioner(kgo.ManualPartitioner())}
	if mode == "plain" {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	client := f.connect(options...)
	defer client.Close()
	var records []*kgo.Record
	for _, text := range texts {
		w := strings.Split(text, ",")
		records = append(records, &kgo.Record{
			Topic: topic, Partition: int32(number(w[0])), Timestamp: time.UnixMilli(number(w[1])),
			Key: []byte(w[2]), Value: []byte(w[3]), Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte(w[4])}},
		})
	}
	check(client.ProduceSync(background, records...).FirstErr())
	for _, record := range records {
		offsets = append(offsets, record.Offset)
	}
	return offsets
}

func (f withFranz) read(topic string, last int64) (found []string) {
	client := f.connect(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	defer client.Close()
	for at := int64(-1); at < last; {
		fetches := client.PollFetches(background)
		check(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { found, at = append(found, f.show(r)), r.Offset })
	}
	return found
}

func (f withFranz) member(ctx context.Context, topic, group string, id int) {
	count := func(sign int) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, changed map[string][]int32) {
			locked(func() { counts[id] += sign * len(changed[topic]) })
		}
	}
	client := f.connect(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(count(1)), kgo.OnPartitionsRevoked(count(-1)))
	defer client.Close()
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			check(client.CommitRecords(background, r))
			locked(func() { seen = append(seen, f.show(r)) })
		})
	}
}
