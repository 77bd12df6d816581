/* url.c - see url.h. */
#include "base/text/url.h"

#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/parse.h"
#include "base/text/unicode.h"

static const struct {
    const char *prefix;
    enum url_security security;
    bool is_path;
} SCHEMES[] = {
    {"http://", URL_PLAIN, false}, {"https://", URL_TLS, false}, {"unix://", URL_PLAIN, true},
    {"unixs://", URL_TLS, true},   {"", URL_UNSAID, false},
};

static int refuse(const char **cause, const char *text)
{
    *cause = text;
    return ERR_INVALID;
}

static int path_check(struct bytes path, const char **cause)
{
    if (path.size == 0 || path.size >= URL_PATH_SIZE || memchr(path.data, 0, path.size) != NULL) {
        return refuse(cause, "the path of a unix socket must have 1 to 107 bytes");
    }
    return path.data[0] == '@' ? refuse(cause, "an abstract socket has no permissions; name a file")
                               : OK;
}

static int host_check(struct bytes address, const char **cause)
{
    struct bytes host;
    uint16_t port;
    if (address.size > 0 && memchr(address.data, '/', address.size) != NULL) {
        return refuse(cause,
                      "the scheme must be http://, https://, unix:// or unixs://, and no path may "
                      "follow the port");
    }
    return address.size >= URL_ADDRESS_SIZE ? refuse(cause, "the host name is too long")
                                            : parse_address(address, &host, &port, cause);
}

int url_parse(struct bytes text, struct url *ret_url, const char **cause)
{
    size_t i = 0;
    while (i + 1 < ARRAY_SIZE(SCHEMES) && !bytes_has_prefix(text, bytes_str(SCHEMES[i].prefix))) {
        i++;
    }
    struct url url = {.security = SCHEMES[i].security, .is_path = SCHEMES[i].is_path};
    struct bytes address = bytes_after(text, strlen(SCHEMES[i].prefix));
    if (!url.is_path && address.size > 0 && address.data[address.size - 1] == '/') {
        address.size--;
    }
    int err = url.is_path ? path_check(address, cause) : host_check(address, cause);
    if (err == OK) {
        memcpy(url.address, address.data, address.size);
        *ret_url = url;
    }
    return err;
}

int url_list_parse(const char *text, struct url_list *ret_list, const char **cause)
{
    struct url_list list = {0};
    for (bool more = text[0] != '\0'; more;) {
        const size_t size = strcspn(text, ",");
        if (list.count == URLS_MAX) {
            return refuse(cause, "a list may have at most 8 addresses");
        }
        if (url_parse(unicode_trim(bytes_of(text, size)), &list.at[list.count++], cause) != OK) {
            return ERR_INVALID;
        }
        more = text[size] == ',';
        text += size + 1;
    }
    *ret_list = list;
    return OK;
}

struct url_list url_list_of(const char *text)
{
    struct url_list list = {0};
    const char *cause;
    int err = url_list_parse(text, &list, &cause);
    ASSERT(err == OK);
    return list;
}

const char *url_scheme(const struct url *url)
{
    size_t i = 0;
    while (i + 1 < ARRAY_SIZE(SCHEMES) &&
           (SCHEMES[i].security != url->security || SCHEMES[i].is_path != url->is_path)) {
        i++;
    }
    return SCHEMES[i].prefix;
}

bool url_speaks_tls(const struct url *url, bool otherwise)
{
    return url->security == URL_UNSAID ? otherwise : url->security == URL_TLS;
}
