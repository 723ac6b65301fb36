/* Walks over consecutive stored batches; the twin of logd_wire/_pure_chain.py.
 *
 * The checksum is computed here, because a call of the package crc32c needs the GIL. */

#include "speed.h"

enum {
    LENGTH_AT = 8,
    EPOCH_AT = 12,
    MAGIC_AT = 16,
    FLAGS_AT = 22,
    LAST_DELTA_AT = 23,
    COUNT_AT = 57,
    CONTROL_BIT = 0x20,
    MARKER_BITS = 0x30,
    /* Less is verified sooner than another thread would give the GIL back. */
    WITH_GIL_BYTES_MAX = 256 * 1024,
};

static const uint32_t CASTAGNOLI = 0x82F63B78;

/* remainders[n][b]: the CRC of the byte b, followed by n zero bytes. */
static uint32_t remainders[8][256];
static uint32_t (*checksum)(uint32_t, const uint8_t *, int64_t);

static uint32_t checksum_by_table(uint32_t seed, const uint8_t *from, int64_t size)
{
    uint32_t crc = (uint32_t)~seed;
    for (; size >= 8; from += 8, size -= 8) {
        uint64_t before = crc;
        crc = 0;
        for (int i = 0; i < 8; i++)
            crc ^= remainders[7 - i][(uint8_t)(before >> 8 * i) ^ from[i]];
    }
    for (; size; from++, size--)
        crc = crc >> 8 ^ remainders[0][(uint8_t)crc ^ *from];
    return ~crc;
}

#if defined(__x86_64__) && defined(__GNUC__)
#define HAS_CRC_INSTRUCTION

/* The instruction takes three cycles, and one can start in each: it sums three strips at once. */
enum { STRIP_BYTES = 256 };

/* shifts[n][b]: what the byte b, as byte n of a CRC, becomes behind a strip of zeros. */
static uint32_t shifts[4][256];

static void fill_shifts(void)
{
    static const uint8_t zeros[STRIP_BYTES];
    for (int n = 0; n < 4; n++)
        for (uint32_t byte = 0; byte < 256; byte++)
            shifts[n][byte] = ~checksum_by_table(~(byte << 8 * n), zeros, STRIP_BYTES);
}

static uint32_t behind_strip(uint64_t crc)
{
    uint32_t shifted = 0;
    for (int n = 0; n < 4; n++)
        shifted ^= shifts[n][(uint8_t)(crc >> 8 * n)];
    return shifted;
}

__attribute__((target("sse4.2")))
static uint32_t checksum_by_cpu(uint32_t seed, const uint8_t *from, int64_t size)
{
    uint64_t crc = (uint32_t)~seed, word;
    for (; size >= 3 * STRIP_BYTES; from += 3 * STRIP_BYTES, size -= 3 * STRIP_BYTES) {
        uint64_t sums[3] = {0};
        for (int at = 0; at < STRIP_BYTES; at += 8) {
            for (int strip = 0; strip < 3; strip++) {
                memcpy(&word, from + strip * STRIP_BYTES + at, 8);
                sums[strip] = __builtin_ia32_crc32di(sums[strip], word);
            }
        }
        for (int strip = 0; strip < 3; strip++)
            crc = behind_strip(crc) ^ sums[strip];
    }
    for (; size >= 8; from += 8, size -= 8) {
        memcpy(&word, from, 8);
        crc = __builtin_ia32_crc32di(crc, word);
    }
    /* The table takes the last bytes, so that tests on this processor cover it too. */
    for (; size; from++, size--)
        crc = crc >> 8 ^ remainders[0][(uint8_t)crc ^ *from];
    return ~(uint32_t)crc;
}
#endif

static void choose_checksum(void)
{
    for (uint32_t byte = 0; byte < 256; byte++) {
        uint32_t crc = byte;
        for (int zeros = 0; zeros < 8; zeros++) {
            for (int bit = 0; bit < 8; bit++)
                crc = crc >> 1 ^ (crc & 1 ? CASTAGNOLI : 0);
            remainders[zeros][byte] = crc;
        }
    }
    checksum = checksum_by_table;
#ifdef HAS_CRC_INSTRUCTION
    if (__builtin_cpu_supports("sse4.2")) {
        fill_shifts();
        checksum = checksum_by_cpu;
    }
#endif
}

uint32_t speed_short_crc(uint32_t seed, const uint8_t *from, int64_t size)
{
    if (checksum == NULL)
        choose_checksum();
    return checksum(seed, from, size);
}

PyObject *speed_verify_chain(PyObject *module, PyObject *args)
{
    (void)module;
    Py_buffer data;
    long long offset, limit, epoch;
    if (!PyArg_ParseTuple(args, "y*LLL", &data, &offset, &limit, &epoch))
        return NULL;
    if (checksum == NULL)
        choose_checksum();
    PyThreadState *thread = data.len > WITH_GIL_BYTES_MAX ? PyEval_SaveThread() : NULL;
    long long at = 0;
    while (0 <= offset && offset < limit && data.len - at >= FIXED_BYTES) {
        const uint8_t *head = (const uint8_t *)data.buf + at;
        int64_t size = (int64_t)(int32_t)get_be(head + LENGTH_AT, 4) + LENGTH_PREFIX_BYTES;
        int64_t delta = (int32_t)get_be(head + LAST_DELTA_AT, 4);
        if (size < FIXED_BYTES || size > data.len - at || delta < 0 || delta >= limit - offset
            || (int64_t)get_be(head, 8) != offset || (int32_t)get_be(head + EPOCH_AT, 4) != epoch
            || head[MAGIC_AT] != MAGIC
            || checksum(0, head + CRC_POSITION, size - CRC_POSITION)
                   != get_be(head + CRC_FIELD_POSITION, 4))
            break;
        at += size;
        offset += delta + 1;
    }
    if (thread != NULL)
        PyEval_RestoreThread(thread);
    PyBuffer_Release(&data);
    return Py_BuildValue("LL", at, offset);
}

PyObject *speed_pass_visible(PyObject *module, PyObject *args)
{
    (void)module;
    Py_buffer data;
    long long bytes_max, at = 0, last_size = 0;
    if (!PyArg_ParseTuple(args, "y*L", &data, &bytes_max))
        return NULL;
    long long stop = Py_MIN(data.len, bytes_max);
    while (at + FIXED_BYTES <= stop) {
        const uint8_t *head = (const uint8_t *)data.buf + at;
        int64_t size = (int64_t)(int32_t)get_be(head + LENGTH_AT, 4) + LENGTH_PREFIX_BYTES;
        if (get_be(head + COUNT_AT, 4) == 0 || (head[FLAGS_AT] & MARKER_BITS) == CONTROL_BIT
            || size < FIXED_BYTES || size > stop - at)
            break;
        at += size;
        last_size = size;
    }
    PyBuffer_Release(&data);
    return Py_BuildValue("LL", at, last_size);
}
