/* A connection to a port of 127.0.0.1, and the frames on it.
 *
 * The socket blocks, with a time limit. A trial reads only what epoll has announced, and a few
 * small requests always fit the socket's buffer, so no queue of unsent bytes is needed. */

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>

#include "load.h"

static _Noreturn void fail_to(const char *verb, ssize_t result)
{
    if (result < 0 && (errno == EAGAIN || errno == EINPROGRESS))
        fail("cannot %s: the server was silent for %d s", verb, PATIENCE_S);
    fail("cannot %s: %s", verb, result < 0 ? strerror(errno) : "the server closed the connection");
}

void link_open(Link *link, int port)
{
    const struct timeval patience = {.tv_sec = PATIENCE_S};
    const int on = 1;
    const struct sockaddr_in address = {
        .sin_family = AF_INET,
        .sin_port = htons((uint16_t)port),
        .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
    };
    link->socket = socket(AF_INET, SOCK_STREAM, 0);
    if (link->socket < 0
        || setsockopt(link->socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) < 0
        || setsockopt(link->socket, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience) < 0
        || setsockopt(link->socket, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience) < 0
        || connect(link->socket, (const struct sockaddr *)&address, sizeof address) < 0)
        fail_to("connect", -1);
}

void link_send(Link *link, uint8_t *frame, const uint8_t *end)
{
    put_int(frame, end - frame - 4, 4);
    while (frame < end) {
        ssize_t written = send(link->socket, frame, (size_t)(end - frame), 0);
        if (written <= 0)
            fail_to("send", written);
        frame += written;
    }
}

void link_receive(Link *link)
{
    link->filled -= link->taken;
    memmove(link->input, link->input + link->taken, link->filled);
    link->taken = 0;
    ssize_t received = recv(link->socket, link->input + link->filled, INPUT_BYTES - link->filled, 0);
    if (received <= 0)
        fail_to("receive", received);
    link->filled += (size_t)received;
}

bool link_take_frame(Link *link, Reader *frame)
{
    Reader input = {link->input + link->taken, link->input + link->filled};
    if (input.end - input.at < 4)
        return false;
    int64_t size = take_int(&input, 4);
    if (size < 0 || size > SMALL_FRAME_BYTES - 4)
        fail("a response announces %lld bytes: is this a plain Kafka port?", (long long)size);
    if (input.end - input.at < size)
        return false;
    *frame = take_bytes(&input, size);
    link->taken = (size_t)(input.at - link->input);
    return true;
}

Reader link_ask(Link *link, uint8_t *frame, const uint8_t *end)
{
    Reader response;
    link_send(link, frame, end);
    while (!link_take_frame(link, &response))
        link_receive(link);
    if (take_int(&response, 4) != 0)
        fail("a response of a handshake has a wrong correlation id");
    return response;
}
