/*
 * cli_top.c - `synod top`: the terminal, its keys and its signals. See cli_top_internal.h.
 */
#define NCURSES_NOMACROS
#include <curses.h>
#include <langinfo.h>
#include <locale.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <uv.h>

#undef OK /* of curses; ours is 0, too */

#include "base/mem.h"
#include "tools/cli/top/cli_top_internal.h"
#include "proto/live.pb-c.h"
#include "proto/pb.h"

enum { COLUMNS_MAX = 1000, ROOMY_LINES = 32, ESCAPE = 27, ESCAPE_MS = 50, RUBOUT = 127 };
enum { TOP_SHOW, TOP_PREFIX, TOP_ONCE };

static const int signal_numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGWINCH};

struct screen {
    struct top top;
    struct top_picture picture;
    uv_loop_t loop;
    uv_timer_t timer;
    uv_poll_t input;
    uv_signal_t signals[ARRAY_SIZE(signal_numbers)];
    bool done;
    int signal;    /* that has ended it; 0: none */
    int32_t fixed; /* lines of the terminal that do not scroll, and that do */
    int32_t room;
    bool selects;   /* the cursor shows */
    int32_t cursor; /* among the lines that scroll */
    int32_t first;  /* the one of them at the top */
    int32_t opened; /* the cursor of the list, while one of its rows is open */
    bool typing;
    char typed[TOP_TYPED_MAX];
};

static void on_timer(uv_timer_t *timer)
{
    uv_stop(timer->loop);
}

/* Until an answer, a key or a signal comes. */
static void rest(struct screen *s, uint64_t ms)
{
    arena_reset(&s->top.cli->arena);
    uv_update_time(&s->loop);
    ERR_IGNORE(uv_timer_start(&s->timer, on_timer, ms + 1, 0)); /* neither can fail */
    ERR_IGNORE(uv_run(&s->loop, UV_RUN_DEFAULT));
}

/* ---- Keys ---- */

static bool has_rows(const struct top *t)
{
    return t->view == TOP_KEYS || t->view == TOP_LEASES;
}

static void show(struct screen *s, enum top_view view, uint32_t page, int32_t cursor)
{
    top_show(&s->top, view, page);
    s->cursor = cursor;
    s->first = 0;
}

/* From the first or the last row, it turns the page. */
static void step(struct screen *s, int32_t by)
{
    struct top *t = &s->top;
    const int32_t last = (int32_t) (s->picture.count - s->picture.fixed) - 1;
    if (t->view != TOP_CLUSTER && t->shown.ended_ms == 0) {
        return;
    }
    if (has_rows(t) && by > 0 && s->cursor >= last && t->shown.more) {
        show(s, t->view, t->page + 1, 0);
    } else if (has_rows(t) && by < 0 && s->cursor <= 0 && t->page > 0) {
        show(s, t->view, t->page - 1, TOP_PAGE);
    } else {
        s->cursor += by;
    }
}

static void open_row(struct screen *s)
{
    struct top *t = &s->top;
    const Api__RangeResponse *keys = t->view == TOP_KEYS ? t->shown.at[0].message : NULL;
    const size_t row = (size_t) s->cursor;
    s->opened = has_rows(t) ? s->cursor : s->opened;
    if (keys != NULL && row < keys->n_kvs) {
        blob_unref(t->key);
        t->key = blob_copy(PB_BYTES(keys->kvs[row]->key));
        show(s, TOP_KEY, t->page, 0);
    } else if (t->view == TOP_LEASES && row < TOP_PAGE && t->shown.at[row + 1].message != NULL) {
        t->lease = ((const Api__LeaseTimeToLiveResponse *) t->shown.at[row + 1].message)->id;
        show(s, TOP_LEASE, t->page, 0);
    }
}

static void type(struct screen *s, int key)
{
    size_t size = strlen(s->typed);
    const bool lease = top_tab(&s->top) == TOP_LEASES;
    s->typing = key != '\n' && key != ESCAPE;
    if (key == '\n' && lease) {
        s->top.lease = (int64_t) strtoull(s->typed, NULL, 16);
        show(s, size > 0 ? TOP_LEASE : TOP_LEASES, 0, s->opened = 0);
    } else if (key == '\n') {
        strcpy(s->top.prefix, s->typed);
        show(s, TOP_KEYS, 0, 0);
    } else if (key == KEY_BACKSPACE || key == RUBOUT || key == '\b') {
        while (size > 0 && (s->typed[--size] & 0xc0) == 0x80) {
        }
        s->typed[size] = '\0';
    } else if (key >= ' ' && key <= UINT8_MAX &&
               (lease ? size < 16 && strchr("0123456789abcdefABCDEF", key) != NULL
                      : size + 1 < sizeof s->typed)) {
        s->typed[size] = (char) key;
        s->typed[size + 1] = '\0';
    }
}

static void press(struct screen *s, int key)
{
    struct top *t = &s->top;
    const enum top_view tab = top_tab(t);
    if (key == 'q') {
        s->done = true;
    } else if (key >= '1' && key <= '4') {
        show(s, (enum top_view)(key - '1'), 0, 0);
    } else if (key == '\t' || key == KEY_RIGHT || key == KEY_BTAB || key == KEY_LEFT) {
        show(s, (tab + (key == '\t' || key == KEY_RIGHT ? 1 : 3)) % 4, 0, 0);
    } else if (key == KEY_DOWN || key == 'j' || key == KEY_UP || key == 'k') {
        step(s, key == KEY_DOWN || key == 'j' ? 1 : -1);
    } else if (key == KEY_NPAGE || key == ' ' || key == KEY_PPAGE) {
        step(s, key == KEY_PPAGE ? -s->room : s->room);
    } else if (key == '\n') {
        open_row(s);
    } else if (key == ESCAPE && tab != t->view) {
        show(s, tab, t->page, s->opened);
    } else if (key == '/') {
        s->typing = true;
        s->typed[0] = '\0';
    } else if (key == 'r' || key == '\f') {
        top_show(t, t->view, t->page);
        (void) clearok(curscr, true);
    }
}

/* ---- The terminal. A call of ncurses that fails leaves something out, and no more. ---- */

static int32_t clamp(int32_t n, int32_t low, int32_t high)
{
    return n > high ? (high > low ? high : low) : n < low ? low : n;
}

static void put(int y, const char *text, enum top_style style)
{
    static const attr_t looks[] = {[TOP_GOOD] = A_BOLD,
                                   [TOP_PROBLEM] = A_BOLD,
                                   [TOP_HEAD] = A_BOLD | A_UNDERLINE,
                                   [TOP_CHOSEN] = A_REVERSE};
    (void) attr_set(looks[style], (short) (style <= TOP_PROBLEM && has_colors() ? style : 0), NULL);
    (void) mvaddstr(y, 0, text);
}

static void paint_keys(struct screen *s, bool more)
{
    static const char *const hints[] = {[TOP_CLUSTER] = "/ keys by prefix",
                                        [TOP_KEYS] = "Enter value  / prefix  r refresh",
                                        [TOP_WATCHES] = "r renew",
                                        [TOP_LEASES] = "Enter keys  / id  r refresh",
                                        [TOP_KEY] = "Esc back  r refresh",
                                        [TOP_LEASE] = "Esc back  r refresh"};
    char text[2 * TOP_TYPED_MAX];
    const char *label = top_tab(&s->top) == TOP_LEASES ? "Id, in hex" : "Prefix (\\xNN is a byte)";
    const size_t room = u64_max(s->picture.columns, strlen(label) + 8) - strlen(label) - 3;
    if (s->typing) { /* both fit */
        (void) snprintf(text, sizeof text, "%s: %s_", label,
                        s->typed + u64_max(strlen(s->typed), room) - room);
    } else {
        (void) snprintf(text, sizeof text, "q quit  1-4 views  %s  Up Down%s", hints[s->top.view],
                        more ? ": there is more" : "");
    }
    put(LINES - 1, top_fit(&s->top, bytes_str(text), s->picture.columns), TOP_CHOSEN);
}

/* Makes the lines, and keeps the cursor among them and in sight. */
static void lay_out(struct screen *s)
{
    struct top_picture *p = &s->picture;
    arena_reset(&s->top.cli->arena);
    p->columns = (uint32_t) clamp(COLS, 1, COLUMNS_MAX);
    p->roomy = LINES >= ROOMY_LINES;
    top_draw(&s->top, p);
    const int32_t count = (int32_t) (p->count - p->fixed);
    const int32_t lines = LINES - (LINES > 3 || s->typing);
    s->selects = has_rows(&s->top) && p->fixed > 1;
    s->fixed = clamp((int32_t) p->fixed, 0, lines * 2 / 3);
    s->room = lines - s->fixed;
    if (s->top.view == TOP_CLUSTER || s->top.shown.ended_ms != 0) {
        s->cursor = clamp(s->cursor, 0, count - (s->selects ? 1 : s->room));
        s->first = clamp(clamp(s->first, s->cursor - (s->selects ? s->room - 1 : 0), s->cursor), 0,
                         count - s->room);
    }
}

static void paint(struct screen *s)
{
    const struct top_picture *p = &s->picture;
    lay_out(s);
    (void) erase();
    for (int32_t y = 0; y < s->fixed + s->room; y++) {
        const int32_t row = s->first + y - s->fixed;
        const uint32_t i = y < s->fixed ? (uint32_t) y : p->fixed + (uint32_t) row;
        if (i < p->count) {
            put(y, p->lines[i].text,
                s->selects && y >= s->fixed && row == s->cursor ? TOP_CHOSEN : p->lines[i].style);
        }
    }
    if (s->fixed + s->room < LINES) {
        paint_keys(s, s->first + s->room < (int32_t) (p->count - p->fixed) || s->top.shown.more);
    }
    (void) refresh();
    s->top.changed = false;
}

static void on_input(uv_poll_t *poll, int status, int events)
{
    struct screen *s = poll->loop->data;
    s->done = s->done || status < 0 || (events & UV_DISCONNECT) != 0;
    uv_stop(poll->loop);
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct screen *s = handle->loop->data;
    struct winsize size;
    if (number != SIGWINCH) {
        s->signal = number;
        s->done = true;
    } else if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0) {
        (void) resizeterm(size.ws_row, size.ws_col);
        (void) clearok(curscr, true);
        s->top.changed = true;
    }
    uv_stop(handle->loop);
}

static void prepare_terminal(void)
{
    (void) cbreak();
    (void) noecho();
    (void) nodelay(stdscr, true);
    (void) keypad(stdscr, true);
    (void) set_escdelay(ESCAPE_MS);
    (void) curs_set(0);
    if (has_colors() && start_color() != ERR && use_default_colors() != ERR) {
        (void) init_pair(TOP_GOOD, COLOR_GREEN, -1);
        (void) init_pair(TOP_WARNING, COLOR_YELLOW, -1);
        (void) init_pair(TOP_PROBLEM, COLOR_RED, -1);
    }
    (void) mvaddstr(0, 0, "Querying the nodes...");
}

/* Until the user leaves. False: ncurses cannot draw on this terminal. */
static bool run_screen(struct screen *s, FILE *input)
{
    /* Before ncurses, which then leaves these signals to us. It keeps Ctrl-Z. */
    for (size_t i = 0; i < ARRAY_SIZE(signal_numbers); i++) {
        ERR_IGNORE(uv_signal_init(&s->loop, &s->signals[i])); /* neither fails for these */
        ERR_IGNORE(uv_signal_start(&s->signals[i], on_signal, signal_numbers[i]));
    }
    SCREEN *terminal = newterm(NULL, stdout, input);
    if (terminal == NULL) {
        return false;
    }
    const bool able = tigetstr("cup") != NULL; /* it can move the cursor */
    if (able) {
        prepare_terminal();
        ERR_IGNORE(uv_poll_start(&s->input, UV_READABLE | UV_DISCONNECT, on_input));
    }
    while (able && !s->done) {
        for (int key; !s->done && (key = getch()) != ERR;) {
            (s->typing ? type : press)(s, key == KEY_ENTER ? '\n' : key);
            lay_out(s); /* the next key acts on what this one has left */
            s->top.changed = true;
        }
        const uint64_t ms = top_step(&s->top);
        if (s->top.changed) {
            paint(s);
        }
        rest(s, s->done ? 0 : ms);
    }
    (void) endwin();
    delscreen(terminal);
    return able;
}

/* ---- Without a terminal ---- */

/* Whether each node has answered or failed, and the view has all that it needs. */
static bool is_complete(struct top *t, enum top_view view)
{
    bool complete = t->rounds > 0 && !t->round_open;
    FOR_NODES(t, n) {
        const bool enough =
            view == TOP_CLUSTER ? n->before != NULL : t->view != view || t->shown.ended_ms != 0;
        complete = complete && (n->asked_ms == 0 || n->outcome != CLIENT_OK) &&
                   (n->view == NULL || enough);
    }
    return complete;
}

static void complete(struct screen *s, enum top_view view)
{
    const uint64_t until_ms = cli_now_ms() + 2 * s->top.cli->timeout_ms + 2000; /* nodes may flap */
    for (uint64_t ms = top_step(&s->top);
         !s->done && !is_complete(&s->top, view) && cli_now_ms() < until_ms;
         ms = top_step(&s->top)) {
        rest(s, ms);
    }
}

/* A list waits until it is clear which nodes answer. */
static int print_once(struct screen *s)
{
    struct top *t = &s->top;
    const enum top_view view = t->view;
    t->view = TOP_CLUSTER;
    complete(s, view);
    t->view = view;
    complete(s, view);
    s->picture.roomy = true;
    top_draw(t, &s->picture);
    for (uint32_t i = 0; i < s->picture.count && !s->done; i++) {
        cli_print_bytes(t->cli, bytes_str(s->picture.lines[i].text));
        cli_print(t->cli, "\n");
    }
    if (top_why(t) != NULL) {
        return t->shown.error == NULL ? CLI_OK : CLI_REFUSED;
    }
    struct cli_node_status rows[CLIENT_ENDPOINTS_MAX];
    FOR_NODES(t, n) {
        rows[n - t->nodes].outcome = n->outcome == CLIENT_OK ? CLIENT_REFUSED : n->outcome;
    }
    return cli_status_exit(rows, t->cli->endpoints_count);
}

/* ---- The command ---- */

static void close_handle(uv_handle_t *handle, void *ctx)
{
    (void) ctx;
    if (!uv_is_closing(handle)) {
        uv_close(handle, NULL);
    }
}

/* Keys come from the terminal itself, because stdin may have held the password. */
static int run(struct screen *s, bool once)
{
    FILE *input = once || !isatty(STDOUT_FILENO) ? NULL : fopen("/dev/tty", "re");
    const bool polls = input != NULL && uv_poll_init(&s->loop, &s->input, fileno(input)) == 0;
    int code = top_open(&s->top);
    if (code == CLI_OK && !(polls && run_screen(s, input))) {
        if (polls) {
            cli_note("synod top: this terminal does not support full-screen output, so here is a "
                     "single snapshot; set TERM, for example to xterm");
        }
        code = print_once(s);
    }
    top_close(&s->top);
    uv_walk(&s->loop, close_handle, NULL);
    if (s->signal != 0) { /* a shell stops its script only if the command dies of the signal */
        (void) signal(s->signal, SIG_DFL);
        (void) raise(s->signal);
    }
    while (uv_loop_close(&s->loop) != 0) {
        ERR_IGNORE(uv_run(&s->loop, UV_RUN_DEFAULT)); /* it returns early after a uv_stop */
    }
    if (input != NULL) {
        (void) fclose(input); /* nothing was written */
    }
    return code;
}

static int run_top(struct cli *cli, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    if (cli->json) {
        return cli_fail(cli, CLI_USAGE,
                        "top has no JSON output; use 'synod status -w json', or /metrics");
    }
    if (v[TOP_PREFIX].set && strlen(v[TOP_PREFIX].text) >= TOP_TYPED_MAX) {
        return cli_fail(cli, CLI_USAGE, "the prefix is longer than %d bytes; give a shorter one",
                        TOP_TYPED_MAX - 1);
    }
    struct screen *s = xcalloc(1, sizeof *s);
    if (uv_loop_init(&s->loop) != 0) {
        free(s);
        return cli_fail(cli, CLI_LOCAL,
                        "cannot create an event loop: raise the open file limit (ulimit -n)");
    }
    ERR_IGNORE(uv_timer_init(&s->loop, &s->timer)); /* cannot fail */
    s->loop.data = s;
    s->top.cli = cli;
    s->top.loop = &s->loop;
    s->top.view = v[TOP_SHOW].set     ? (enum top_view) v[TOP_SHOW].number
                  : v[TOP_PREFIX].set ? TOP_KEYS
                                      : TOP_CLUSTER;
    strcpy(s->top.prefix, v[TOP_PREFIX].set ? v[TOP_PREFIX].text : "");
    /* Keys are UTF-8 or binary. Under another character set, only ASCII is sure to be right. */
    if (setlocale(LC_CTYPE, "") == NULL || strcmp(nl_langinfo(CODESET), "UTF-8") != 0) {
        (void) setlocale(LC_CTYPE, "C"); /* that one exists */
    }
    struct arena lasting = cli->arena; /* it holds the endpoints */
    arena_init(&cli->arena, lasting.chunk_size, lasting.size_max);
    const int code = run(s, v[TOP_ONCE].set);
    arena_release(&cli->arena);
    cli->arena = lasting;
    free(s->picture.lines);
    free(s);
    return code;
}

static const struct cli_flag top_flags[] = {
    [TOP_SHOW] = {"show", 0, FLAG_CHOICE, "VIEW", "initial view: cluster, keys, watches or leases",
                  (const char *const[]) {"cluster", "keys", "watches", "leases", NULL}},
    [TOP_PREFIX] = {"prefix", 0, FLAG_TEXT, "PREFIX", "initial key prefix; \\xNN is a byte", NULL},
    [TOP_ONCE] = {"once", 0, FLAG_SWITCH, NULL, "print the view once, as without a terminal", NULL},
};

const struct cli_command cli_top = {
    .group = "Nodes and clusters",
    .name = "top",
    .summary = "monitor the cluster, its load, keys, watches and leases in the terminal",
    .description =
        "Shows the same information as the live page, refreshed every second. It queries\n"
        "--endpoints and the other members, and never writes. The first lines are those of 'synod\n"
        "why'. The cluster view needs neither a quorum nor a login; keys, watches and leases are\n"
        "limited to what --user may see.\n\n"
        "1 to 4 or Tab select the view. Up, Down, PgUp and PgDn scroll and page. Enter opens a\n"
        "key or a lease, and Esc goes back. / prompts for a prefix or a lease id, r refreshes a\n"
        "list, and q quits. In keys and values, \\xNN stands for an unprintable byte.\n\n"
        "LOG shows the last entry of each log, and the last that is on disk, committed and\n"
        "applied. PROCESS describes the node's process: CPU counts one core as 100%, SWITCHES are\n"
        "context switches, and DISK WAIT is the share of time spent writing and syncing its log.\n"
        "MACHINE describes its host: CPU, IRQ (serving interrupts), IOWAIT (idle while waiting\n"
        "for a disk) and STOLEN (by the hypervisor) are shares of all cores. A dash means\n"
        "unknown. The next table sums up the responding nodes: the rates and means of the last\n"
        "second, an upper bound on the 99th percentile, and the peak of the chart. Only reads,\n"
        "puts, deletes and transactions count as requests. LINKS shows the round-trip times to\n"
        "peers.\n\n"
        "Without a terminal it prints the view once. The exit code is then 0 if a node responds,\n"
        "1 if a list cannot be read, and 3 or 4 if no endpoint responds.\n",
    .examples = "  synod top\n"
                "  synod top --endpoints 10.0.0.2:2379 --user alice --prefix app/\n"
                "  synod top --once --show watches\n",
    CLI_FLAGS(top_flags),
    .client = true,
    .run = run_top,
};
