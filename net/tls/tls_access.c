/*
 * tls_access.c - keeps out certificates whose chains are valid, by lists of allowed names.
 */
#include <openssl/x509.h>
#include <stdio.h>
#include <string.h>

#include "net/tls/tls_internal.h"

enum { HOST_SIZE = 256 };

bool tls_covers_any(X509 *x, const char *hosts)
{
    struct bytes rest = bytes_str(hosts == NULL ? "" : hosts);
    bool found = rest.size == 0;
    while (!found && rest.size > 0) {
        const struct bytes next = tls_list_next(&rest);
        char host[HOST_SIZE];
        (void) snprintf(host, sizeof host, "%.*s", (int) next.size, (const char *) next.data);
        host[strcspn(host, "%")] = '\0'; /* a certificate names no zone of IPv6 */
        found = tls_certificate_covers(x, host);
    }
    return found;
}

bool tls_has_any_name(const X509 *x, const char *names)
{
    struct bytes rest = bytes_str(names == NULL ? "" : names);
    bool found = rest.size == 0;
    struct buf name;
    buf_init(&name, SIZE_MAX);
    tls_common_name(x, &name);
    while (!found && name.size > 0 && rest.size > 0) {
        found = bytes_equal(tls_list_next(&rest), buf_bytes(&name));
    }
    buf_release(&name);
    return found;
}
