/*
 * page.h - one HTML page that stands alone: no network, light and dark.
 *
 * This is all the markup that C writes. A page holds data and scripts, and the scripts make what is
 * seen. report.js draws the results of compare, figures, show and bench (cmd_page.c).
 */
#ifndef SYNOD_LAB_PAGE_PAGE_H
#define SYNOD_LAB_PAGE_PAGE_H

#include <stdio.h>

#include "base/bytes.h"

enum { PAGE_SCRIPTS_MAX = 2 };

/* What a script reads as document.getElementById(id).textContent. So that no text can end the
 * element, a '<' before '/' or '!' is written as \u003c, which is the same in JSON. */
struct page_data {
    const char *id;
    const char *type; /* "application/json", "text/plain" */
    struct bytes text;
};

/* Styles and scripts are strings that the Makefile makes of files (EMBED_name). */
struct page {
    const char *title;
    const char *style;                     /* follows page.css, which every page has */
    const char *scripts[PAGE_SCRIPTS_MAX]; /* run in this order, behind the data; NULL: no more */
    const struct page_data *data;
    uint32_t data_count;
    bool wasm; /* the scripts may compile WebAssembly */
};

/* Writes the page. Its body is empty until the scripts fill it. A browser runs no other script in
 * it, and loads nothing. Errors of writing stay with `out`. */
void page_write(const struct page *p, FILE *out);

#endif
