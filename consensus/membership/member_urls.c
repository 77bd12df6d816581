/* member_urls.c - see member_urls.h. */
#include "consensus/member_urls.h"

#include <string.h>

static bool begins(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

bool member_name_valid(const char *text)
{
    const size_t size = strspn(text, NAME_CHARACTERS);
    return size <= MEMBER_NAME_MAX && text[size] == '\0' && strcspn(text, ".-") > 0;
}

struct member_urls member_urls_of(const char *client)
{
    const bool https = begins(client, MEMBER_URLS_HTTPS);
    if (!https && !begins(client, MEMBER_URLS_HTTP)) {
        return (struct member_urls) {.head = "", .clients = "", .address = client};
    }
    const char *head = member_urls_head(https);
    const char *last = strrchr(client, ',') + 1;
    const bool has_port = begins(last, "http://") || begins(last, "https://");
    return (struct member_urls) {.head = head,
                                 .clients = client + strlen(head),
                                 .address = has_port ? strchr(last, '/') + 2 : "",
                                 .peer_https = https};
}

const char *member_urls_head(bool peer_https)
{
    return peer_https ? MEMBER_URLS_HTTPS : MEMBER_URLS_HTTP;
}
