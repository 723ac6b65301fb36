/* Verifies consecutive stored batches; the twin of logd_wire/_pure_chain.py.
 *
 * The checksum is computed here, because a call of the package crc32c needs the GIL. */

#include "speed.h"

enum {
    LENGTH_AT = 8,
    EPOCH_AT = 12,
    MAGIC_AT = 16,
    LAST_DELTA_AT = 23,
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
__attribute__((target("sse4.2")))
static uint32_t checksum_by_cpu(uint32_t seed, const uint8_t *from, int64_t size)
{
    uint64_t crc = (uint32_t)~seed, word;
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
    if (__builtin_cpu_supports("sse4.2"))
        checksum = checksum_by_cpu;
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
