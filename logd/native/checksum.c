/* CRC-32C without a call of Python. */

#include "standalone.h"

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

uint32_t native_crc32c(uint32_t seed, const uint8_t *from, int64_t size)
{
    if (checksum == NULL)
        choose_checksum();
    return checksum(seed, from, size);
}
