// The reader of ../../test_kafka_histories.py with segmentio/kafka-go.
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/segmentio/kafka-go"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	address, ctx := os.Args[1], context.Background()
	config := kafka.ReaderConfig{
		Brokers:  []string{address},
		MaxBytes: must(strconv.Atoi(os.Args[3])),
		MaxWait:  2 * time.Second,
	}
	if os.Args[2] == "read_committed" {
		config.IsolationLevel = kafka.ReadCommitted
	}
	for _, topic := range os.Args[4:] {
		end := must(must(kafka.DialLeader(ctx, "tcp", address, topic, 0)).ReadLastOffset())
		config.Topic = topic
		reader := kafka.NewReader(config)
		for reader.Offset() < end {
			message := must(reader.ReadMessage(ctx))
			// The library also delivers control records. Their keys begin with the version, 0.
			if message.Key[0] != 0 {
				fmt.Println(topic, message.Offset, string(message.Key), string(message.Value))
			}
		}
		fmt.Println(topic, reader.Offset())
		// It waits for the fetch under way.
		go reader.Close()
	}
}
