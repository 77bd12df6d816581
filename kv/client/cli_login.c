/*
 * cli_login.c - see cli_login.h.
 */
#include "kv/client/cli_login.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/text/unicode.h"

#define SAVE_AS_UTF8 "save it as UTF-8 without a BOM; nothing was done"

static int fail(struct buf *error, const char *text)
{
    ERR_IGNORE(buf_printf(error, "%s", text)); /* only a text */
    return ERR_INVALID;
}

/* The first line of an input, as its bytes came. */
struct line {
    uint8_t raw[2 * CLI_LOGIN_SIZE + 4];
    size_t size; /* without the line end */
    enum unicode_encoding encoding;
};

/* If the line ends with this character, takes it off and returns true. */
static bool drop_last(struct line *line, uint8_t character)
{
    const uint8_t big[] = {0, character, 0};
    size_t width = line->encoding == UNICODE_UTF8 ? 1 : 2;
    const uint8_t *unit = line->encoding == UNICODE_UTF16_BE ? big : big + 1;
    bool found = line->size >= width && line->size % width == 0 &&
                 memcmp(line->raw + line->size - width, unit, width) == 0;
    line->size -= found ? width : 0;
    return found;
}

/* Byte by byte, because the rest of stdin may be a value. The byte `interrupt` (-1: none) gives
 * ERR_CLOSED. */
static int read_raw(int fd, struct line *line, int interrupt)
{
    unsigned char byte;
    *line = (struct line) {.encoding = UNICODE_UTF8};
    while (line->size < sizeof line->raw && TEMP_FAILURE_RETRY(read(fd, &byte, 1)) == 1) {
        if (byte == interrupt) {
            return ERR_CLOSED;
        }
        line->raw[line->size++] = byte;
        line->encoding = unicode_detect(bytes_of(line->raw, line->size));
        if (drop_last(line, '\n')) {
            break;
        }
    }
    (void) drop_last(line, '\r'); /* if it is there */
    return OK;
}

/* Reads a password. A line in UTF-16 is converted if it has zero bytes, which no stored password
 * has. Otherwise it stays as it is, BOM included, and the client tries both forms. */
static int read_line(int fd, bool is_new, char ret_line[CLI_LOGIN_SIZE], int interrupt,
                     struct buf *error)
{
    struct line line;
    struct buf storage;
    if (read_raw(fd, &line, interrupt) != OK) {
        return ERR_CLOSED;
    }
    if (is_new && line.encoding != UNICODE_UTF8) {
        return fail(error, "the password is in UTF-16, or has a zero byte; " SAVE_AS_UTF8);
    }
    struct bytes text = bytes_of(line.raw, line.size);
    buf_init(&storage, 2 * sizeof line.raw);
    if (memchr(text.data, 0, text.size) != NULL) {
        ERR_IGNORE(unicode_decode(text, &storage, &text)); /* or the zero byte is still there */
    }
    int err = OK;
    if (line.size == sizeof line.raw || text.size >= CLI_LOGIN_SIZE ||
        memchr(text.data, 0, text.size) != NULL) {
        err = fail(error, "the password is too long or has a zero byte; give one line of text");
    } else if (text.size == 0) {
        err = fail(error, "the password is empty; give one line of text");
    } else {
        memcpy(ret_line, text.data, text.size);
        ret_line[text.size] = '\0';
    }
    buf_release(&storage);
    return err;
}

/* Without echo. Ctrl-C only ends the line, so that the terminal has its echo back when we die. */
static int ask(const char *what, const char *user, char ret_line[CLI_LOGIN_SIZE], struct buf *error)
{
    struct termios before;
    int fd = open("/dev/tty", O_RDWR | O_CLOEXEC);
    if (fd < 0 || tcgetattr(fd, &before) != 0) {
        (void) close(fd); /* if it is open */
        return fail(error,
                    "there is no terminal to prompt for the password; set SYNOD_PASSWORD, or give "
                    "it on stdin with --password -");
    }
    struct termios quiet = before;
    quiet.c_lflag = (quiet.c_lflag & ~(tcflag_t) (ECHO | ISIG)) | ICANON;
    quiet.c_cc[VEOL] = before.c_cc[VINTR];
    (void) tcsetattr(fd, TCSAFLUSH, &quiet); /* a terminal that fails here fails the read, too */
    (void) dprintf(fd, "%s of %s: ", what, user);
    int err = read_line(fd, false, ret_line, before.c_cc[VINTR], error);
    (void) tcsetattr(fd, TCSAFLUSH, &before);
    (void) dprintf(fd, "\n");
    (void) close(fd);
    if (err == ERR_CLOSED) {
        (void) raise(SIGINT);
        return fail(error, "interrupted");
    }
    return err;
}

static const char *unless_empty(const char *text)
{
    return text != NULL && text[0] != '\0' ? text : NULL;
}

int cli_login_read(struct cli_login_texts flags, struct cli_login_texts environment,
                   struct cli_login *ret_login, struct buf *error)
{
    const char *user = unless_empty(flags.user != NULL ? flags.user : environment.user);
    if (user == NULL) {
        ret_login->user[0] = '\0';
        return flags.password == NULL ? OK : fail(error, "--password needs --user NAME");
    }
    const char *colon = flags.user != NULL && flags.password != NULL ? NULL : strchr(user, ':');
    size_t size = colon != NULL ? (size_t) (colon - user) : strlen(user);
    const char *password = flags.password != NULL ? flags.password
                           : colon != NULL        ? colon + 1
                                                  : unless_empty(environment.password);
    if (size == 0 || size >= CLI_LOGIN_SIZE ||
        (password != NULL && strlen(password) >= CLI_LOGIN_SIZE)) {
        return fail(error, "the user's name is empty, or it or the password is too long");
    }
    (void) snprintf(ret_login->user, size + 1, "%s", user); /* cut at the colon */
    if (password == NULL) {
        return ask("Password", ret_login->user, ret_login->password, error);
    }
    if (password == flags.password && strcmp(password, "-") == 0) {
        return isatty(STDIN_FILENO)
                   ? ask("Password", ret_login->user, ret_login->password, error)
                   : read_line(STDIN_FILENO, false, ret_login->password, -1, error);
    }
    strcpy(ret_login->password, password);
    if (password == flags.password || (colon != NULL && user == flags.user)) {
        memset((char *) (uintptr_t) password, '*', strlen(password));
    }
    return OK;
}

int cli_login_new_password(const char *user, char ret_password[CLI_LOGIN_SIZE], struct buf *error)
{
    char again[CLI_LOGIN_SIZE];
    if (!isatty(STDIN_FILENO)) {
        return read_line(STDIN_FILENO, true, ret_password, -1, error);
    }
    int err = ask("New password", user, ret_password, error);
    if (err == OK) {
        err = ask("Repeat the new password", user, again, error);
    }
    if (err == OK && strcmp(ret_password, again) != 0) {
        return fail(error, "the two passwords differ; nothing was done");
    }
    return err;
}

int cli_login_check_new(const char *password, struct buf *error)
{
    struct bytes text = bytes_str(password);
    if (unicode_detect(text) != UNICODE_UTF8 || unicode_skip_bom(text).size != text.size) {
        return fail(error,
                    "the password starts with an invisible byte order mark (BOM), so nobody could "
                    "type it; " SAVE_AS_UTF8);
    }
    if (unicode_trim(text).size != text.size) {
        (void) fprintf(stderr,
                       "synod: warning: the password starts or ends with a space or an invisible "
                       "character, which is part of it\n");
    }
    return OK;
}
