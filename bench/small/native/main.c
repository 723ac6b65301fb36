/* The command line of the load generator of `python -m bench.small`. USAGE describes it. */

#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "load.h"

static const char USAGE[] =
    "usage: load --topic NAME [--connections 300] [--in-flight 5] [--size 100] [--rate 0]\n"
    "            [--ca FILE --user NAME --password-file FILE] [--traced] PORT...\n"
    "\n"
    "Idempotent producers send Produce requests of one record with acks=all to 127.0.0.1.\n"
    "The PORTs are those of the leaders of partition 0, 1 and so on. A rate of 0 is a closed\n"
    "loop. With --ca, each connection has TLS and logs in with SCRAM-SHA-256. A partition\n"
    "with the port 0 is left out. With --traced, a value ends with the time at which it was due,\n"
    "and a producer's first requests visit each of its partitions once.\n"
    "\n"
    "It prints `ready` when all are connected. Each line of its input is then the seconds of a\n"
    "trial, and may add a new rate. It prints the trial's figures as JSON. It ends with its\n"
    "input, or after a trial in which a request has failed.";

enum { CONNECTIONS_MAX = 10000, IN_FLIGHT_MAX = 1000, RATE_MAX = 1000000, SECONDS_MAX = 600 };

static int number_of(const char *name, const char *text, int least, int most)
{
    char *end;
    long number = strtol(text, &end, 10);
    if (end == text || *end != '\0' || number < least || number > most)
        fail("%s: %s is not a number from %d to %d", name, text, least, most);
    return (int)number;
}

static Options options_of(int count, char **words)
{
    static const struct option known[] = {
        {"topic", required_argument, NULL, 't'},
        {"connections", required_argument, NULL, 'c'},
        {"in-flight", required_argument, NULL, 'f'},
        {"size", required_argument, NULL, 's'},
        {"rate", required_argument, NULL, 'r'},
        {"ca", required_argument, NULL, 'a'},
        {"user", required_argument, NULL, 'u'},
        {"password-file", required_argument, NULL, 'p'},
        {"traced", no_argument, NULL, 'd'},
        {0},
    };
    Options it = {.connections = 300, .in_flight = 5, .value_bytes = 100};
    for (int key; (key = getopt_long(count, words, "", known, NULL)) != -1;) {
        switch (key) {
        case 't': it.topic = optarg; break;
        case 'c': it.connections = number_of("--connections", optarg, 1, CONNECTIONS_MAX); break;
        case 'f': it.in_flight = number_of("--in-flight", optarg, 1, IN_FLIGHT_MAX); break;
        case 's': it.value_bytes = number_of("--size", optarg, 0, VALUE_BYTES_MAX); break;
        case 'r': it.rate = number_of("--rate", optarg, 0, RATE_MAX); break;
        case 'a': it.ca_file = optarg; break;
        case 'u': it.user = optarg; break;
        case 'p': it.password_file = optarg; break;
        case 'd': it.is_traced = true; break;
        default: fail("%s", USAGE);
        }
    }
    it.partitions = count - optind;
    if (it.topic == NULL || it.partitions == 0)
        fail("%s", USAGE);
    if (strlen(it.topic) > TOPIC_BYTES_MAX)
        fail("--topic: a name has at most %d bytes", TOPIC_BYTES_MAX);
    if (!it.ca_file != !it.user || !it.user != !it.password_file)
        fail("--ca, --user and --password-file go together");
    if (it.is_traced && it.value_bytes < STAMP_BYTES)
        fail("--traced needs a --size of at least %d", STAMP_BYTES);
    it.leader_ports = zeroed((size_t)it.partitions, sizeof *it.leader_ports);
    for (int partition = 0; partition < it.partitions; partition++)
        it.leader_ports[partition] = number_of("PORT", words[optind + partition], 0, UINT16_MAX);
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
    /* A closed connection is reported in words. OpenSSL's writes cannot pass MSG_NOSIGNAL. */
    signal(SIGPIPE, SIG_IGN);
    setlinebuf(stdout);
    allow_all_files();
    Producer *producers = connect_producers(&options);
    puts("ready");
    for (char line[64]; fgets(line, sizeof line, stdin) != NULL;) {
        double seconds = 0;
        char rate[16];
        if (sscanf(line, "%lf %15s", &seconds, rate) == 2)
            options.rate = number_of("the rate", rate, 0, RATE_MAX);
        if (!(seconds > 0 && seconds <= SECONDS_MAX))
            fail("a trial lasts more than 0 and at most %d seconds", SECONDS_MAX);
        /* Behind a failed request, its producer's sequences no longer fit the server's. */
        if (!run_trial(producers, &options, seconds))
            return EXIT_FAILURE;
    }
    return EXIT_SUCCESS;
}
