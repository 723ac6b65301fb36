/* A login with SCRAM-SHA-256 (RFC 5802) through Kafka's SaslHandshake and SaslAuthenticate.
 *
 * The server's signature is not checked: its certificate has already shown who it is. */

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#include "load.h"

enum { SASL_HANDSHAKE = 17, SASL_AUTHENTICATE = 36 };
enum { KEY_BYTES = SHA256_DIGEST_LENGTH, NONCE_BYTES = 18, TEXT_BYTES = 256 };

static void choose_mechanism(Link *link)
{
    uint8_t frame[SMALL_FRAME_BYTES];
    uint8_t *end = put_string(put_header(frame, SASL_HANDSHAKE, 1, 0), "SCRAM-SHA-256");
    Reader response = link_ask(link, frame, end);
    int error = (int)take_int(&response, 2);
    if (error)
        fail("the server refuses SCRAM-SHA-256 with error %d", error);
}

static void exchange(Link *link, const char *message, char reply[TEXT_BYTES])
{
    uint8_t frame[SMALL_FRAME_BYTES];
    size_t size = strlen(message);
    uint8_t *to = put_int(put_header(frame, SASL_AUTHENTICATE, 0, 0), (int64_t)size, 4);
    Reader response = link_ask(link, frame, mempcpy(to, message, size));
    int error = (int)take_int(&response, 2);
    Reader text = take_string(&response);
    if (error)
        fail("the login failed with error %d: %.*s", error, (int)(text.end - text.at), text.at);
    text = take_bytes(&response, take_int(&response, 4));
    snprintf(reply, TEXT_BYTES, "%.*s", (int)(text.end - text.at), text.at);
}

static void sign(const uint8_t key[KEY_BYTES], const char *text, uint8_t signature[KEY_BYTES])
{
    HMAC(EVP_sha256(), key, KEY_BYTES, (const uint8_t *)text, strlen(text), signature, NULL);
}

static void derive_client_key(
    const char *password_file, const char *encoded_salt, int iterations, uint8_t key[KEY_BYTES])
{
    char password[TEXT_BYTES];
    FILE *file = fopen(password_file, "r");
    if (file == NULL || fgets(password, sizeof password, file) == NULL)
        fail("cannot read a password from %s", password_file);
    fclose(file);

    uint8_t salt[TEXT_BYTES], salted[KEY_BYTES];
    int size = EVP_DecodeBlock(salt, (const uint8_t *)encoded_salt, (int)strlen(encoded_salt));
    /* OpenSSL decodes the padding as zeros. */
    size -= (int)strlen(strchrnul(encoded_salt, '='));
    int length = (int)strcspn(password, "\n");
    if (size <= 0
        || !PKCS5_PBKDF2_HMAC(
            password, length, salt, size, iterations, EVP_sha256(), KEY_BYTES, salted))
        fail("cannot derive a key from the salt %s in %d iterations", encoded_salt, iterations);
    sign(salted, "Client Key", key);
}

/* A derivation takes milliseconds, and all connections get the same salt. */
static const uint8_t *client_key_of(const char *password_file, const char *salt, int iterations)
{
    static char known_salt[TEXT_BYTES];
    static uint8_t key[KEY_BYTES];
    if (strcmp(salt, known_salt) != 0) {
        derive_client_key(password_file, salt, iterations, key);
        strcpy(known_salt, salt);
    }
    return key;
}

static void prove(const uint8_t client_key[KEY_BYTES], const char *dialogue, char *encoded_proof)
{
    uint8_t stored_key[KEY_BYTES], proof[KEY_BYTES];
    SHA256(client_key, KEY_BYTES, stored_key);
    sign(stored_key, dialogue, proof);
    for (int i = 0; i < KEY_BYTES; i++)
        proof[i] ^= client_key[i];
    EVP_EncodeBlock((uint8_t *)encoded_proof, proof, KEY_BYTES);
}

void log_in(Link *link, const char *user, const char *password_file)
{
    static const char NO_BINDING[] = "n,,", ENCODED_NO_BINDING[] = "biws";
    uint8_t noise[NONCE_BYTES], own_nonce[2 * NONCE_BYTES];
    if (RAND_bytes(noise, sizeof noise) != 1)
        fail("OpenSSL has no random bytes");
    EVP_EncodeBlock(own_nonce, noise, sizeof noise);

    char first[TEXT_BYTES], reply[TEXT_BYTES], nonce[TEXT_BYTES], salt[TEXT_BYTES];
    int iterations;
    choose_mechanism(link);
    snprintf(first, sizeof first, "%sn=%.128s,r=%s", NO_BINDING, user, own_nonce);
    exchange(link, first, reply);
    if (sscanf(reply, "r=%255[^,],s=%255[^,],i=%6d", nonce, salt, &iterations) != 3)
        fail("the server's challenge is not SCRAM: %s", reply);

    char dialogue[4 * TEXT_BYTES], proof[2 * KEY_BYTES], last[2 * TEXT_BYTES];
    const char *bare_first = first + strlen(NO_BINDING);
    snprintf(
        dialogue, sizeof dialogue, "%s,%s,c=%s,r=%s", bare_first, reply, ENCODED_NO_BINDING, nonce);
    prove(client_key_of(password_file, salt, iterations), dialogue, proof);
    snprintf(last, sizeof last, "c=%s,r=%s,p=%s", ENCODED_NO_BINDING, nonce, proof);
    exchange(link, last, reply);
}
