/* What the files of the load generator share. main.c says how it is used.
 *
 * No function returns an error: whatever makes the figures worthless ends the process by `fail`. */

#ifndef LOAD_H
#define LOAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum {
    /* How long a server may be silent. */
    PATIENCE_S = 60,
    /* The unanswered requests of a producer, as Kafka's clients have it. */
    IN_FLIGHT = 5,
    VALUE_BYTES = 100,
    TOPIC_BYTES_MAX = 249,
    /* No request or response is larger. */
    SMALL_FRAME_BYTES = 1024,
    INPUT_BYTES = IN_FLIGHT * SMALL_FRAME_BYTES,
};

typedef struct {
    const char *topic;
    int connections, partitions;
    /* By partition. */
    int *leader_ports;
} Options;

/* system.c */

_Noreturn void fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
void *zeroed(size_t count, size_t size);
/* In seconds, of one of the clocks of <time.h>. */
double read_clock(clockid_t clock);

/* wire.c: the fields of Kafka's protocol. A `put` returns the end of what it wrote. */

typedef struct {
    const uint8_t *at, *end;
} Reader;

uint8_t *put_int(uint8_t *to, int64_t value, int bytes);
uint8_t *put_varint(uint8_t *to, int value);
uint8_t *put_string(uint8_t *to, const char *text);
/* Leaves room for the size, which `link_send` fills in. */
uint8_t *put_header(uint8_t *frame, int api_key, int version, int32_t correlation_id);
Reader take_bytes(Reader *from, int64_t count);
int64_t take_int(Reader *from, int bytes);
Reader take_string(Reader *from);
uint32_t crc32c(const uint8_t *at, const uint8_t *end);

/* link.c: a connection that carries frames. */

typedef struct {
    int socket;
    size_t taken, filled;
    uint8_t input[INPUT_BYTES];
} Link;

void link_open(Link *link, int port);
void link_send(Link *link, uint8_t *frame, const uint8_t *end);
/* Waits for more bytes. It ends the life of the frames that were taken before. */
void link_receive(Link *link);
bool link_take_frame(Link *link, Reader *frame);
/* Sends a request with the correlation id 0, and returns the body of its response. */
Reader link_ask(Link *link, uint8_t *frame, const uint8_t *end);

/* producer.c: an idempotent producer on one connection. */

typedef struct {
    Link link;
    int64_t id;
    /* The partitions that its node leads. */
    const int *partitions;
    int partition_count;
    /* By partition. */
    int32_t *sequences;
    /* Counts of requests. `flying` is a ring of the partitions of those between the two. */
    int64_t sent, answered;
    int flying[IN_FLIGHT];
} Producer;

typedef struct {
    int partition, error;
    int64_t offset;
} Answer;

/* Returns `options->connections` of them, which take the leaders in turn. */
Producer *connect_producers(const Options *options);
void producer_send(Producer *producer, const Options *options, int partition);
/* False if no whole response has been received. */
bool producer_take_answer(Producer *producer, const Options *options, Answer *answer);

/* trial.c */

/* Prints the figures as a line of JSON. */
void run_trial(Producer *producers, const Options *options, double seconds);

#endif
