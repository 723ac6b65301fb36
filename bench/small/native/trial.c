/* One trial: requests for so many seconds, the wait for their last answers, and the figures.
 *
 * In a closed loop, each answer is followed by a new request. At a fixed rate, requests are due at
 * random times that no answer moves, and a wait counts from then, so a stall is never hidden. */

#include <errno.h>
#include <math.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#include "load.h"

/* Also the most overdue requests that are sent before answers are read again. */
enum { EVENTS_MAX = 256 };

/* The offsets that were acknowledged in a partition. */
typedef struct {
    int64_t count, lowest, highest;
} Offsets;

typedef struct {
    const Options *options;
    Producer *producers;
    int poller;
    /* When the last request may be due, and when the next one is. */
    double end, next_due;
    int64_t flying, acknowledged, refused;
    int last_error;
    /* A sum over the acknowledged records, which a reader of traced values can repeat. */
    uint64_t digest;
    Offsets *offsets;
    Waits waits;
} Trial;

static int draw_below(int count)
{
    return (int)(lrand48() % count);
}

static void send_one(Trial *trial, Producer *producer, double due)
{
    const int count = producer->partition_count;
    const bool is_visiting = trial->options->is_traced && producer->sent < count;
    int index = is_visiting ? (int)((producer->id + producer->sent) % count) : draw_below(count);
    producer_send(producer, trial->options, (Request){due, producer->partitions[index]});
    trial->flying++;
}

static void schedule_next(Trial *trial)
{
    trial->next_due -= log(1 - drand48()) / trial->options->rate;
    if (trial->next_due >= trial->end)
        trial->next_due = INFINITY;
}

static bool has_room(const Trial *trial)
{
    return trial->flying < (int64_t)trial->options->connections * trial->options->in_flight;
}

static void send_overdue(Trial *trial, double now)
{
    const Options *options = trial->options;
    for (int sent = 0; sent < EVENTS_MAX && trial->next_due <= now && has_room(trial); sent++) {
        int i = draw_below(options->connections);
        while (trial->producers[i].sent - trial->producers[i].answered == options->in_flight)
            i = (i + 1) % options->connections;
        send_one(trial, &trial->producers[i], trial->next_due);
        schedule_next(trial);
    }
}

static void note(Trial *trial, const Answer *answer, double now)
{
    trial->flying--;
    if (answer->error) {
        trial->refused++;
        trial->last_error = answer->error;
        return;
    }
    trial->acknowledged++;
    uint64_t place = (uint64_t)answer->offset << 16 | (uint64_t)(answer->request.partition + 1);
    trial->digest += (uint64_t)stamp_of(answer->request) * place;
    waits_add(&trial->waits, now - answer->request.due);
    Offsets *offsets = &trial->offsets[answer->request.partition];
    if (offsets->count++ == 0 || answer->offset < offsets->lowest)
        offsets->lowest = answer->offset;
    if (answer->offset > offsets->highest)
        offsets->highest = answer->offset;
}

static void read_answers(Trial *trial, Producer *producer)
{
    link_receive(&producer->link);
    const double now = read_clock(CLOCK_MONOTONIC);
    for (Answer answer; producer_take_answer(producer, trial->options, &answer);) {
        note(trial, &answer, now);
        if (trial->options->rate == 0 && now < trial->end)
            send_one(trial, producer, now);
    }
}

static void serve(Trial *trial, double seconds)
{
    struct epoll_event events[EVENTS_MAX];
    int ready = epoll_wait(trial->poller, events, EVENTS_MAX, 0);
    for (int i = 0; i < ready; i++)
        read_answers(trial, events[i].data.ptr);
    if (ready == 0 && seconds > 0) {
        /* epoll waits whole milliseconds, by which the requests of a fixed rate would be late. */
        struct timespec limit = {(time_t)seconds, (long)(1e9 * fmod(seconds, 1))};
        ppoll(&(struct pollfd){.fd = trial->poller, .events = POLLIN}, 1, &limit, NULL);
    }
}

static void start(Trial *trial, double now)
{
    const Options *options = trial->options;
    trial->offsets = zeroed((size_t)options->partitions, sizeof *trial->offsets);
    trial->poller = epoll_create1(0);
    for (int i = 0; i < options->connections; i++) {
        struct epoll_event event = {.events = EPOLLIN, .data.ptr = &trial->producers[i]};
        if (epoll_ctl(trial->poller, EPOLL_CTL_ADD, trial->producers[i].link.socket, &event) < 0)
            fail("cannot watch a connection: %s", strerror(errno));
    }
    trial->next_due = options->rate ? now : INFINITY;
    for (int i = 0; options->rate == 0 && has_room(trial); i++)
        send_one(trial, &trial->producers[i % options->connections], now);
}

/* Nobody else writes to the topic, so a gap or a repeat is a record stored twice or not at all. */
static void check_offsets(const Trial *trial)
{
    for (int partition = 0; partition < trial->options->partitions; partition++) {
        const Offsets *it = &trial->offsets[partition];
        if (it->count && (it->lowest < 0 || it->highest - it->lowest != it->count - 1))
            fail("partition %d acknowledged %lld records at the offsets %lld to %lld", partition,
                 (long long)it->count, (long long)it->lowest, (long long)it->highest);
    }
}

/* Refused, unanswered or never sent. Each counts as a wait as long as the whole trial. */
static int64_t count_failures(Trial *trial, double seconds)
{
    int64_t failed = trial->refused + trial->flying;
    for (; trial->next_due < INFINITY; schedule_next(trial))
        failed++;
    for (int64_t i = 0; i < failed; i++)
        waits_add(&trial->waits, seconds);
    return failed;
}

/* The producers that have sent fewer requests than they have partitions. */
static int count_unvisited(const Trial *trial)
{
    int count = 0;
    for (int i = 0; i < trial->options->connections; i++)
        count += trial->producers[i].sent < trial->producers[i].partition_count;
    return count;
}

bool run_trial(Producer *producers, const Options *options, double seconds)
{
    const double begin = read_clock(CLOCK_MONOTONIC), cpu = read_clock(CLOCK_PROCESS_CPUTIME_ID);
    Trial trial = {.options = options, .producers = producers, .end = begin + seconds};
    const double deadline = trial.end + PATIENCE_S;
    double now = begin;
    start(&trial, now);
    while ((trial.flying || trial.next_due < INFINITY) && now < deadline) {
        send_overdue(&trial, now);
        double wake = has_room(&trial) ? fmin(trial.next_due, deadline) : deadline;
        serve(&trial, wake - read_clock(CLOCK_MONOTONIC));
        now = read_clock(CLOCK_MONOTONIC);
    }
    /* The time for the last answers counts, so that a backlog does not raise the rate. */
    seconds = fmax(seconds, now - begin);
    int64_t failed = count_failures(&trial, seconds);
    if (!failed)
        check_offsets(&trial);
    printf("{\"rate\": %.1f, \"p50\": %.3f, \"p99\": %.3f, \"acknowledged\": %lld, "
           "\"failed\": %lld, \"last_error\": %d, \"load\": %.3f, \"digest\": %llu, "
           "\"unvisited\": %d}\n",
           (double)trial.acknowledged / seconds, waits_quantile_ms(&trial.waits, 0.5),
           waits_quantile_ms(&trial.waits, 0.99), (long long)trial.acknowledged, (long long)failed,
           trial.last_error, (read_clock(CLOCK_PROCESS_CPUTIME_ID) - cpu) / seconds,
           (unsigned long long)trial.digest, count_unvisited(&trial));
    close(trial.poller);
    free(trial.offsets);
    return !failed;
}
