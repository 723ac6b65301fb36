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
    /* How long a server may take for a step of a handshake, or for its last answers. */
    PATIENCE_S = 20,
    VALUE_BYTES_MAX = 64 * 1024,
    TOPIC_BYTES_MAX = 249,
    STAMP_BYTES = 8,
    /* No request has more around its value, and no step of a login is larger. */
    SMALL_FRAME_BYTES = 1024,
    /* Holds a whole TLS record behind an unfinished response. Otherwise OpenSSL would keep bytes
     * that epoll does not report. */
    INPUT_BYTES = 16 * 1024 + SMALL_FRAME_BYTES,
};

typedef struct {
    const char *topic;
    int connections, in_flight, value_bytes;
    /* Requests a second, or 0 for a closed loop. */
    int rate;
    /* All three, or none. */
    const char *ca_file, *user, *password_file;
    bool is_traced;
    int partitions;
    /* By partition. One with the port 0 gets no requests. */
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

typedef struct Link {
    int socket;
    /* They behave as recv and send do. TLS replaces them. */
    ssize_t (*read)(struct Link *, void *, size_t);
    ssize_t (*write)(struct Link *, const void *, size_t);
    void *tls;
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

/* tls.c and scram.c, which need OpenSSL. */

void start_tls(Link *link, const char *ca_file);
void log_in(Link *link, const char *user, const char *password_file);

/* producer.c: an idempotent producer on one connection. */

typedef struct {
    double due;
    int partition;
} Request;

/* The last bytes of a traced value: when it was due, in nanoseconds of the monotonic clock. */
static inline int64_t stamp_of(Request request)
{
    return (int64_t)(1e9 * request.due);
}

typedef struct {
    Link link;
    int64_t id;
    /* The partitions that its node leads. */
    const int *partitions;
    int partition_count;
    /* By partition. */
    int32_t *sequences;
    /* Counts of requests. `flying` is a ring of those between the two. */
    int64_t sent, answered;
    Request *flying;
} Producer;

typedef struct {
    Request request;
    int error;
    int64_t offset;
} Answer;

/* Returns `options->connections` of them, which take the leaders in turn. */
Producer *connect_producers(const Options *options);
void producer_send(Producer *producer, const Options *options, Request request);
/* False if no whole response has been received. */
bool producer_take_answer(Producer *producer, const Options *options, Answer *answer);

/* waits.c: a histogram, so that memory does not grow with the rate. */

enum { WAIT_BUCKETS = 2200 };

typedef struct {
    int64_t total, counts[WAIT_BUCKETS];
} Waits;

void waits_add(Waits *waits, double seconds);
double waits_quantile_ms(const Waits *waits, double share);

/* trial.c */

/* Prints the figures as a line of JSON. Returns whether every request was acknowledged. */
bool run_trial(Producer *producers, const Options *options, double seconds);

#endif
