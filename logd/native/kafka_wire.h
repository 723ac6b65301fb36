/* Reads and writes the primitives of Kafka's protocol; see logd/kafka/primitives.py. */
#ifndef LOGD_KAFKA_WIRE_H
#define LOGD_KAFKA_WIRE_H

#include "native.h"

/* The unread part of a frame. Once it has `failed`, nothing more is read. */
typedef struct {
    const uint8_t *at, *end;
    int flexible, failed;
} reader;

static inline span take(reader *from, int64_t size)
{
    from->failed |= size < 0 || size > from->end - from->at;
    if (from->failed)
        return (span){0};
    from->at += size;
    return (span){from->at - size, size};
}

/* An unsigned byte, or a signed number of 2 or 4 bytes. */
static inline int32_t take_number(reader *from, int bytes)
{
    const uint8_t *at = take(from, bytes).at;
    return at == NULL ? 0 : (int32_t)signed_at(at, bytes);
}

static inline int32_t take_length(reader *from, int bytes)
{
    if (!from->flexible)
        return take_number(from, bytes);
    int32_t value = 0;
    for (int shift = 0; shift < 21; shift += 7) {
        int32_t byte = take_number(from, 1);
        value |= (byte & 0x7F) << shift;
        if (byte < 0x80)
            return value - 1;
    }
    from->failed = 1;
    return 0;
}

static inline int32_t take_count(reader *from)
{
    const int32_t count = take_length(from, 4);
    from->failed |= count < 1;
    return count;
}

/* A null text counts as an empty one. */
static inline span take_nullable(reader *from)
{
    const int32_t size = take_length(from, 2);
    return take(from, size == -1 ? 0 : size);
}

static inline void take_no_tags(reader *from)
{
    if (from->flexible && take_number(from, 1) != 0)
        from->failed = 1;
}

static inline uint8_t *put(uint8_t *to, int64_t value, int bytes)
{
    put_be(to, (uint64_t)value, bytes);
    return to + bytes;
}

static inline uint8_t *put_length(uint8_t *to, int flexible, Py_ssize_t length, int bytes)
{
    return flexible ? put_varint(to, (uint64_t)(length + 1)) : put(to, length, bytes);
}

#endif
