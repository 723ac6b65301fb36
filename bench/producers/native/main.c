/* The command line of the load generator. USAGE describes it. */

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "load.h"

static const char USAGE[] =
    "usage: load TOPIC PRODUCERS PORT...\n"
    "\n"
    "Idempotent producers send Produce requests of one record with acks=all to 127.0.0.1.\n"
    "The PORTs are those of the leaders of partition 0, 1 and so on. A producer's first\n"
    "requests visit each partition of its leader once, and later ones go to random ones.\n"
    "\n"
    "Each line of its input is the seconds of a trial, whose figures it prints as JSON.";

enum { CONNECTIONS_MAX = 10000, SECONDS_MAX = 600, FIRST_PORT_WORD = 3 };

static int number_of(const char *name, const char *text, int most)
{
    char *end;
    long number = strtol(text, &end, 10);
    if (end == text || *end != '\0' || number < 1 || number > most)
        fail("%s: %s is not a number from 1 to %d", name, text, most);
    return (int)number;
}

static Options options_of(int count, char **words)
{
    if (count <= FIRST_PORT_WORD)
        fail("%s", USAGE);
    Options it = {
        .topic = words[1],
        .connections = number_of("PRODUCERS", words[2], CONNECTIONS_MAX),
        .partitions = count - FIRST_PORT_WORD,
    };
    if (strlen(it.topic) > TOPIC_BYTES_MAX)
        fail("TOPIC: a name has at most %d bytes", TOPIC_BYTES_MAX);
    it.leader_ports = zeroed((size_t)it.partitions, sizeof *it.leader_ports);
    for (int i = 0; i < it.partitions; i++)
        it.leader_ports[i] = number_of("PORT", words[FIRST_PORT_WORD + i], UINT16_MAX);
    return it;
}

static void allow_all_files(void)
{
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        setrlimit(RLIMIT_NOFILE, &files);
    }
}

int main(int count, char **words)
{
    Options options = options_of(count, words);
    /* A closed connection is reported in words. */
    signal(SIGPIPE, SIG_IGN);
    setlinebuf(stdout);
    allow_all_files();
    Producer *producers = connect_producers(&options);
    for (char line[64]; fgets(line, sizeof line, stdin) != NULL;) {
        double seconds = strtod(line, NULL);
        if (!(seconds > 0 && seconds <= SECONDS_MAX))
            fail("a trial lasts more than 0 and at most %d seconds", SECONDS_MAX);
        run_trial(producers, &options, seconds);
    }
    return EXIT_SUCCESS;
}
