/* TLS on a link, with a check of the server's certificate. */

#include <openssl/err.h>
#include <openssl/ssl.h>

#include "load.h"

static ssize_t read_tls(Link *link, void *to, size_t size)
{
    return SSL_read(link->tls, to, (int)size);
}

static ssize_t write_tls(Link *link, const void *from, size_t size)
{
    return SSL_write(link->tls, from, (int)size);
}

static const char *last_reason(void)
{
    const char *reason = ERR_reason_error_string(ERR_get_error());
    return reason != NULL ? reason : "OpenSSL gives no reason";
}

static SSL_CTX *context_of(const char *ca_file)
{
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    if (context == NULL || !SSL_CTX_load_verify_locations(context, ca_file, NULL))
        fail("cannot load the certificates of %s: %s", ca_file, last_reason());
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    X509_VERIFY_PARAM_set1_ip_asc(SSL_CTX_get0_param(context), "127.0.0.1");
    return context;
}

void start_tls(Link *link, const char *ca_file)
{
    static SSL_CTX *context;
    if (context == NULL)
        context = context_of(ca_file);
    link->tls = SSL_new(context);
    if (link->tls == NULL || !SSL_set_fd(link->tls, link->socket) || SSL_connect(link->tls) != 1)
        fail("the TLS handshake failed: %s", last_reason());
    link->read = read_tls;
    link->write = write_tls;
}
