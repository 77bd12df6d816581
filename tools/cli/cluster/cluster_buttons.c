/*
 * cluster_buttons.c - how a node of a local cluster runs the commands of `synod cluster` for the
 * buttons of the live page.
 *
 * The node does not do that work itself. It must not block, and it would lose the lock on its
 * directory if it looked at the locks of the nodes: closing any descriptor of a file ends them.
 */
#include <signal.h>
#include <string.h>
#include <sys/wait.h>

#include "base/diag.h"
#include "base/mem.h"
#include "tools/cli/cluster/cluster.h"
#include "kv/server/server.h"

void cluster_buttons_init(struct cluster_buttons *b, const struct cli_env *env, const char *dir)
{
    *b = (struct cluster_buttons){.env = env, .dir = dir};
    (void) signal(SIGCHLD, SIG_IGN); /* so no command stays as a zombie; the signal exists */
}

int cluster_buttons_press(void *buttons, const struct api_process *order)
{
    struct cluster_buttons *b = buttons;
    size_t i = 0;
    while (i < ARRAY_SIZE(b->commands) && b->commands[i] != 0 &&
           waitpid((pid_t) b->commands[i], NULL, WNOHANG) == 0) {
        i++;
    }
    if (i == ARRAY_SIZE(b->commands)) {
        return ERR_TOO_MANY_REQUESTS;
    }
    const char *args[] = {"synod", "cluster",    order->verb,   "--dir",
                          b->dir,  order->nodes, order->option, NULL};
    DIAG_INFO("a client requested: synod cluster %s %s%s%s", order->verb,
              order->nodes != NULL ? order->nodes : "", order->option != NULL ? " " : "",
              order->option != NULL ? order->option : "");
    int err = cluster_spawn(b->env, args, NULL, &b->commands[i]);
    if (err != 0) {
        DIAG_WARN("cannot run that command: %s", strerror(err));
    }
    return err == 0 ? OK : ERR_IO;
}
