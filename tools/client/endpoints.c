/*
 * endpoints.c - see endpoints.h.
 */
#include "tools/client/endpoints.h"

#include <ctype.h>
#include <string.h>

#include "base/text/text.h"
#include "base/text/unicode.h"

int endpoints_split(char *list, const char *endpoints[CLIENT_ENDPOINTS_MAX], uint32_t *ret_count,
                    struct buf *error)
{
    uint32_t count = 0;
    size_t size = strlen(list);
    for (size_t i = 0; i < size; i++) {
        memset(list + i, ' ', unicode_space(bytes_of(list + i, size - i)));
    }
    for (char *one; (one = strtok_r(list, " ,;\"'", &list)) != NULL;) {
        if (count == CLIENT_ENDPOINTS_MAX) {
            return TEXT_FAIL(error, ERR_INVALID, "more than %d endpoints",
                             (int) CLIENT_ENDPOINTS_MAX);
        }
        for (char *c = strstr(one, "://"); c != NULL && c > one; c--) {
            c[-1] = (char) tolower((unsigned char) c[-1]);
        }
        endpoints[count++] = one;
    }
    if (count == 0) {
        return TEXT_FAIL(error, ERR_INVALID, "no endpoint given; use --endpoints HOST:PORT,...");
    }
    *ret_count = count;
    return OK;
}
