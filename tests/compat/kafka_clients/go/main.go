// The commands of ../scenario.py with the Go clients. Arguments: franz-go or sarama, the address.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
)

// A library panics with the error of a command.
type library interface {
	run(verb, name string, rest []string) any
	member(ctx context.Context, topic, group string, id int)
}

var (
	brokers     = strings.Split(os.Args[2], ",")
	background  = context.Background()
	stay, leave = context.WithCancel(background)
	members     sync.WaitGroup
	mutex       sync.Mutex // guards counts and seen
	counts      = map[int]int{}
	seen        []string
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func locked(change func()) {
	mutex.Lock()
	defer mutex.Unlock()
	change()
}

func number(text string) int64 { return must(strconv.ParseInt(text, 10, 64)) }

func show(partition int32, at time.Time, key, value, header []byte, offset int64) string {
	return fmt.Sprintf("%d,%d,%s,%s,%s@%d", partition, at.UnixMilli(), key, value, header, offset)
}

func codeOf(err error) any {
	var ofFranz *kerr.Error
	var ofSarama sarama.KError
	if errors.As(err, &ofFranz) {
		return ofFranz.Code
	} else if errors.As(err, &ofSarama) {
		return int(ofSarama)
	}
	return err
}

func reply(client library, words []string) (result any) {
	defer func() {
		if err := recover(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			result = []any{"error", codeOf(err.(error))}
		}
	}()
	result = "ok"
	switch words[0] {
	case "join":
		locked(func() {
			id := len(counts)
			counts[id] = 0
			members.Go(func() { client.member(stay, words[1], words[2], id) })
		})
	case "assigned":
		locked(func() { result = slices.Collect(maps.Values(counts)) })
	case "consumed":
		locked(func() { result = slices.Sorted(slices.Values(seen)) })
	case "leave":
		leave()
		members.Wait()
		counts, seen = map[int]int{}, nil
		stay, leave = context.WithCancel(background)
	default:
		result = client.run(words[0], words[1], words[2:])
	}
	return result
}

func main() {
	client := map[string]library{"franz-go": withFranz{}, "sarama": withSarama{}}[os.Args[1]]
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		text := fmt.Sprint(reply(client, strings.Fields(lines.Text())))
		fmt.Println(strings.ToLower(strings.Trim(text, "[]")))
	}
}
