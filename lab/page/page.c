/*
 * page.c - writes a page; see page.h.
 */
#include "lab/page/page.h"

#include <string.h>

#include <openssl/evp.h>

#include "base/assert.h"

extern const char page_style[];

/* The only scripts that a browser may run in this page are named by their hashes. */
static void put_policy(const struct page *p, FILE *out)
{
    (void) fputs("<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; "
                 "style-src 'unsafe-inline'; img-src data:; script-src",
                 out);
    for (uint32_t i = 0; i < PAGE_SCRIPTS_MAX && p->scripts[i] != NULL; i++) {
        uint8_t hash[EVP_MAX_MD_SIZE];
        char text[2 * EVP_MAX_MD_SIZE];
        uint32_t size;
        int done =
            EVP_Digest(p->scripts[i], strlen(p->scripts[i]), hash, &size, EVP_sha256(), NULL);
        ASSERT(done == 1);
        (void) EVP_EncodeBlock((uint8_t *) text, hash, (int) size);
        (void) fprintf(out, " 'sha256-%s'", text);
    }
    (void) fprintf(out, "%s\">\n", p->wasm ? " 'wasm-unsafe-eval'" : "");
}

static void put_head(const struct page *p, FILE *out)
{
    (void) fputs("<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n"
                 "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n"
                 "<link rel=\"icon\" href=\"data:,\">\n",
                 out);
    put_policy(p, out);
    (void) fputs("<title>", out);
    for (const char *c = p->title; *c != '\0'; c++) {
        (void) (*c == '<' || *c == '&' ? fprintf(out, "&#%d;", *c) : fputc(*c, out));
    }
    (void) fprintf(out, "</title>\n<style>\n%s%s</style>\n</head>\n<body>\n", page_style, p->style);
}

static void put_data(const struct page_data *d, FILE *out)
{
    (void) fprintf(out, "<script type=\"%s\" id=\"%s\">", d->type, d->id);
    for (size_t i = 0; i < d->text.size; i++) {
        uint8_t next = i + 1 < d->text.size ? d->text.data[i + 1] : 0;
        if (d->text.data[i] == '<' && (next == '/' || next == '!')) {
            (void) fputs("\\u003c", out);
        } else {
            (void) fputc(d->text.data[i], out);
        }
    }
    (void) fputs("</script>\n", out);
}

void page_write(const struct page *p, FILE *out)
{
    put_head(p, out);
    (void) fputs("<noscript><p>This page needs JavaScript, which is disabled. Enable it for this "
                 "file: it loads nothing from the network.</p></noscript>\n",
                 out);
    for (uint32_t i = 0; i < p->data_count; i++) {
        put_data(&p->data[i], out);
    }
    for (uint32_t i = 0; i < PAGE_SCRIPTS_MAX && p->scripts[i] != NULL; i++) {
        ASSERT(strcasestr(p->scripts[i], "</script") == NULL);
        (void) fprintf(out, "<script>%s</script>\n", p->scripts[i]);
    }
    (void) fputs("</body>\n</html>\n", out);
}
