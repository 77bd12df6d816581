/*
 * cli_login.c - see cli_login.h.
 */
#include "tools/client/cli_login.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/text/unicode.h"

#define SAVE_AS_UTF8 "save it as UTF-8 without a BOM"

static int fail(struct buf *error, const char *text)
{
    ERR_IGNORE(buf_printf(error, "%s", text)); /* only a text */
    return ERR_INVALID;
}

/* Reads a password byte by byte, because the rest of stdin may be a value. A BOM stays, and the
 * client tries both forms. The byte `interrupt` (-1: none) gives ERR_CLOSED. */
static int read_line(int fd, char ret_line[CLI_LOGIN_SIZE], int interrupt, struct buf *error)
{
    uint8_t line[CLI_LOGIN_SIZE + 1];
    size_t size = 0;
    while (size < sizeof line && TEMP_FAILURE_RETRY(read(fd, line + size, 1)) == 1 &&
           line[size] != '\n') {
        if (line[size++] == interrupt) {
            return ERR_CLOSED;
        }
    }
    if (size > 0 && line[size - 1] == '\r') {
        size--;
    }
    if (memchr(line, 0, size) != NULL) {
        return fail(error, "the password is in UTF-16, or has a zero byte; " SAVE_AS_UTF8);
    }
    if (size == 0) {
        return fail(error, "the password is empty; give one line of text");
    }
    if (size >= CLI_LOGIN_SIZE) {
        return fail(error, "the password is too long; give one line of text");
    }
    memcpy(ret_line, line, size);
    ret_line[size] = '\0';
    return OK;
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
    int err = read_line(fd, ret_line, before.c_cc[VINTR], error);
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
                   : read_line(STDIN_FILENO, ret_login->password, -1, error);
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
        return read_line(STDIN_FILENO, ret_password, -1, error);
    }
    int err = ask("New password", user, ret_password, error);
    if (err == OK) {
        err = ask("Repeat the new password", user, again, error);
    }
    if (err == OK && strcmp(ret_password, again) != 0) {
        return fail(error, "the two passwords differ; try again");
    }
    return err;
}

int cli_login_check_new(const char *password, struct buf *error)
{
    struct bytes text = bytes_str(password);
    if (unicode_is_wide(text) || unicode_skip_bom(text).size != text.size) {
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
