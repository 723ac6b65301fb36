/* The fields of Kafka's protocol, in the versions that have no tagged fields. */

#include <string.h>

#include "load.h"

static const char CLIENT_ID[] = "small";
static const uint32_t CASTAGNOLI = 0x82F63B78;

uint8_t *put_int(uint8_t *to, int64_t value, int bytes)
{
    for (int shift = 8 * (bytes - 1); shift >= 0; shift -= 8)
        *to++ = (uint8_t)((uint64_t)value >> shift);
    return to;
}

uint8_t *put_varint(uint8_t *to, int value)
{
    uint32_t zigzag = value < 0 ? ~((uint32_t)value << 1) : (uint32_t)value << 1;
    for (; zigzag > 0x7F; zigzag >>= 7)
        *to++ = (uint8_t)(zigzag | 0x80);
    *to++ = (uint8_t)zigzag;
    return to;
}

uint8_t *put_string(uint8_t *to, const char *text)
{
    size_t size = strlen(text);
    return mempcpy(put_int(to, (int64_t)size, 2), text, size);
}

uint8_t *put_header(uint8_t *frame, int api_key, int version, int32_t correlation_id)
{
    uint8_t *to = put_int(frame + 4, api_key, 2);
    to = put_int(to, version, 2);
    to = put_int(to, correlation_id, 4);
    return put_string(to, CLIENT_ID);
}

Reader take_bytes(Reader *from, int64_t count)
{
    if (count < 0 || count > from->end - from->at)
        fail("a response is cut off");
    from->at += count;
    return (Reader){from->at - count, from->at};
}

int64_t take_int(Reader *from, int bytes)
{
    Reader field = take_bytes(from, bytes);
    uint64_t value = *field.at & 0x80 ? UINT64_MAX : 0;
    while (field.at < field.end)
        value = value << 8 | *field.at++;
    return (int64_t)value;
}

Reader take_string(Reader *from)
{
    int64_t size = take_int(from, 2);
    return take_bytes(from, size == -1 ? 0 : size);
}

/* A table is portable, and for a small batch it costs far less than the system call to send it. */
uint32_t crc32c(const uint8_t *at, const uint8_t *end)
{
    static uint32_t table[256];
    if (table[1] == 0) {
        for (uint32_t byte = 0; byte < 256; byte++) {
            table[byte] = byte;
            for (int bit = 0; bit < 8; bit++)
                table[byte] = table[byte] >> 1 ^ (table[byte] & 1 ? CASTAGNOLI : 0);
        }
    }
    uint32_t crc = UINT32_MAX;
    while (at < end)
        crc = crc >> 8 ^ table[(crc ^ *at++) & 0xFF];
    return ~crc;
}
