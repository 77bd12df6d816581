/*
 * cli_login.h - where the programs get a user's name and password from.
 */
#ifndef SYNOD_TOOLS_CLIENT_CLI_LOGIN_H
#define SYNOD_TOOLS_CLIENT_CLI_LOGIN_H

#include "base/buf.h"
#include "base/err.h"

enum { CLI_LOGIN_SIZE = 1024 }; /* of a name or a password, with its zero byte */

#define CLI_USER_HELP "log in as NAME or NAME:PASSWORD (default $SYNOD_USER)"
#define CLI_PASSWORD_HELP                                                                          \
    "password; '-' reads a line from stdin (default $SYNOD_PASSWORD, or a prompt)"

/* NULL: not given. */
struct cli_login_texts {
    const char *user; /* NAME or NAME:PASSWORD; only a name beside a password */
    const char *password;
};

struct cli_login {
    char user[CLI_LOGIN_SIZE]; /* empty: nobody */
    char password[CLI_LOGIN_SIZE];
};

/*
 * Takes the flags, else the environment; asks at the terminal if both lack the password. The flags
 * point into argv, and it overwrites the password there, so that `ps` stops showing it.
 * Errors: ERR_INVALID (`error` has one line).
 */
MUST_USE int cli_login_read(struct cli_login_texts flags, struct cli_login_texts environment,
                            struct cli_login *ret_login, struct buf *error);

/*
 * Reads a new password for `user`: twice if stdin is a terminal, else one line of stdin. It
 * refuses UTF-16; the caller passes the result to cli_login_check_new.
 * Errors: ERR_INVALID (`error` has one line).
 */
MUST_USE int cli_login_new_password(const char *user, char ret_password[CLI_LOGIN_SIZE],
                                    struct buf *error);

/*
 * Refuses a new password that nobody could type, because it begins with a BOM. Warns on stderr of a
 * space at either end. Errors: ERR_INVALID (`error` has one line).
 */
MUST_USE int cli_login_check_new(const char *password, struct buf *error);

#endif
