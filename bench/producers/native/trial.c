/* One trial: each answer is followed by a new request until the time is up, and the figures. */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#include "load.h"

enum { EVENTS_MAX = 256 };

/* The offsets that were acknowledged in a partition. */
typedef struct {
    int64_t count, lowest, highest;
} Offsets;

typedef struct {
    const Options *options;
    Producer *producers;
    int poller;
    /* When the last request may be sent. */
    double end;
    int64_t flying, acknowledged;
    Offsets *offsets;
} Trial;

static void send_one(Trial *trial, Producer *producer)
{
    const int count = producer->partition_count;
    const int64_t index = producer->sent < count ? producer->id + producer->sent : lrand48();
    producer_send(producer, trial->options, producer->partitions[index % count]);
    trial->flying++;
}

static void note(Trial *trial, const Answer *answer)
{
    if (answer->error)
        fail("partition %d refuses a record: error %d", answer->partition, answer->error);
    trial->flying--;
    trial->acknowledged++;
    Offsets *offsets = &trial->offsets[answer->partition];
    if (offsets->count++ == 0 || answer->offset < offsets->lowest)
        offsets->lowest = answer->offset;
    if (answer->offset > offsets->highest)
        offsets->highest = answer->offset;
}

static void read_answers(Trial *trial, Producer *producer)
{
    link_receive(&producer->link);
    const bool goes_on = read_clock(CLOCK_MONOTONIC) < trial->end;
    for (Answer answer; producer_take_answer(producer, trial->options, &answer);) {
        note(trial, &answer);
        if (goes_on)
            send_one(trial, producer);
    }
}

static void serve(Trial *trial)
{
    struct epoll_event events[EVENTS_MAX];
    int ready = epoll_wait(trial->poller, events, EVENTS_MAX, 1000 * PATIENCE_S);
    if (ready == 0)
        fail("the server was silent for %d s", PATIENCE_S);
    for (int i = 0; i < ready; i++)
        read_answers(trial, events[i].data.ptr);
}

static void start(Trial *trial)
{
    const Options *options = trial->options;
    trial->offsets = zeroed((size_t)options->partitions, sizeof *trial->offsets);
    trial->poller = epoll_create1(0);
    for (int i = 0; i < options->connections; i++) {
        struct epoll_event event = {.events = EPOLLIN, .data.ptr = &trial->producers[i]};
        if (epoll_ctl(trial->poller, EPOLL_CTL_ADD, trial->producers[i].link.socket, &event) < 0)
            fail("cannot watch a connection: %s", strerror(errno));
    }
    for (int i = 0; i < options->connections * IN_FLIGHT; i++)
        send_one(trial, &trial->producers[i % options->connections]);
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

/* The producers that have sent fewer requests than they have partitions. */
static int count_unvisited(const Trial *trial)
{
    int count = 0;
    for (int i = 0; i < trial->options->connections; i++)
        count += trial->producers[i].sent < trial->producers[i].partition_count;
    return count;
}

void run_trial(Producer *producers, const Options *options, double seconds)
{
    const double begin = read_clock(CLOCK_MONOTONIC);
    Trial trial = {.options = options, .producers = producers, .end = begin + seconds};
    start(&trial);
    while (trial.flying)
        serve(&trial);
    /* The time for the last answers counts, so that a backlog does not raise the rate. */
    seconds = read_clock(CLOCK_MONOTONIC) - begin;
    check_offsets(&trial);
    printf("{\"rate\": %.1f, \"acknowledged\": %lld, \"unvisited\": %d}\n",
           (double)trial.acknowledged / seconds, (long long)trial.acknowledged,
           count_unvisited(&trial));
    close(trial.poller);
    free(trial.offsets);
}
