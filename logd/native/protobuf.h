/* Reads the fields of protobuf's messages. Whatever fails here is left to protobuf itself. */
#ifndef LOGD_PROTOBUF_H
#define LOGD_PROTOBUF_H

#include <stdint.h>

/* A tag is a field's number, above three bits for its wire type. */
enum { NUMBER = 0, BYTES = 2 };

/* The unread part of a message. Once it has `failed`, nothing more is read. */
typedef struct {
    const uint8_t *at, *end;
    int failed;
} reader;

static inline uint64_t take_varint(reader *from)
{
    uint64_t value = 0;
    for (int shift = 0; shift < 64 && !from->failed && from->at < from->end; shift += 7) {
        const uint8_t byte = *from->at++;
        if (shift == 63 && byte > 1)
            break;
        value |= (uint64_t)(byte & 0x7F) << shift;
        if (byte < 0x80)
            return value;
    }
    from->failed = 1;
    return 0;
}

static inline reader take_bytes(reader *from)
{
    const int is_short = from->end - from->at < 3 || from->at[0] < 0x80 || from->at[1] < 0x80
                         || from->at[2] < 0x80;
    const uint64_t size = take_varint(from);
    from->failed |= !is_short || size > (uint64_t)(from->end - from->at);
    const uint8_t *start = from->at;
    if (!from->failed)
        from->at += size;
    return (reader){start, from->at, from->failed};
}

#endif
