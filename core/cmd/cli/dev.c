/* `keelson dev stop`, `start`, `kubeconfig`, `down` and `list`. See dev.h. */
#include "cmd/cli/dev.h"

#include <stdlib.h>

#include "cmd/cli/access.h"
#include "cmd/cli/commands.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/port/host_cleanup.h"
#include "machine/config/config.h"

enum { NAMES_MAX_BYTES = 1024 * 1024 };

/* opened: the result of dev_cluster_open. */
typedef int action_fn(struct dev_cluster *c, struct session *s, const struct args *args, int opened,
                      struct err *err);

static int require_cluster(const struct dev_cluster *c, int opened, struct err *err)
{
    if (opened < 0 || c->settings)
        return opened;
    return err_set(err, E_NOT_FOUND, "there is no cluster %s; %ssee: keelson dev list", c->name,
                   str_starts(str_of(c->name), STR("node")) ? "name a node with --node, or " : "");
}

/* Returns a bit for each node that --node names; without it, for all. */
static int choose_nodes(const struct dev_cluster *c, const char *names, struct err *err)
{
    const int count = (int)json_path_i64(c->settings, "nodes", 1);
    int chosen = names ? 0 : (1 << count) - 1;
    for (struct str rest = str_of(names), name; names && str_split(&rest, ',', &name);) {
        int i = 0;
        while (i < count && !str_is(name, arena_printf(c->arena, "node%d", i + 1) ?: ""))
            i++;
        if (i == count)
            return err_set(err, E_NOT_FOUND,
                           "the cluster %s has no node '" STR_FMT "'; its last one is node%d",
                           c->name, STR_ARG(name), count);
        chosen |= 1 << i;
    }
    if (!dev_is_running(c->dir_fd))
        return err_set(err, E_CONFLICT, "the cluster %s is stopped; run: keelson dev up %s",
                       c->name, c->name);
    return chosen;
}

static int stop_nodes(const struct dev_cluster *c, const char *names, struct err *err)
{
    const int chosen = choose_nodes(c, names, err);
    int rc = chosen < 0 ? chosen : 0;
    for (unsigned i = 0; rc == 0 && i < DEV_NODES_MAX; i++)
        if (chosen >> i & 1 && (rc = dev_node_stop(c->dir_fd, i, err)) == 0)
            terminal_line(stderr, "Stopped node%u. To start it again: keelson dev start %s", i + 1,
                          c->name);
    return rc;
}

static int stop(struct dev_cluster *c, struct session *s, const struct args *args, int opened,
                struct err *err)
{
    int rc = require_cluster(c, opened, err);
    (void)s;
    if (rc == 0 && args->flags[FLAG_NODE])
        return stop_nodes(c, args->flags[FLAG_NODE], err);
    if (rc == 0 && (rc = dev_stop(c->dir_fd, true, err)) == 0)
        terminal_line(stderr, "Stopped the cluster %s. To start it again: keelson dev up %s",
                      c->name, c->name);
    return rc;
}

static int start(struct dev_cluster *c, struct session *s, const struct args *args, int opened,
                 struct err *err)
{
    const int chosen =
        require_cluster(c, opened, err) ?: choose_nodes(c, args->flags[FLAG_NODE], err);
    int rc = chosen < 0 ? chosen : 0;
    for (unsigned i = 0; rc == 0 && i < DEV_NODES_MAX; i++)
        rc = chosen >> i & 1 ? dev_node_start(c->dir_fd, i, err) : 0;
    if (rc < 0)
        return rc;
    if (dev_node_is_stopped(c->dir_fd, 0))
        terminal_line(stderr,
                      "Started. No node is Ready while node1, which has the API, is stopped.");
    else if ((rc = dev_wait(c, s, -1, NULL, args_duration_ms(args, FLAG_TIMEOUT, DEV_TIMEOUT_MS),
                            err)) == 0)
        terminal_line(stderr, "Started the nodes of the cluster %s.", c->name);
    return rc;
}

static int print_kubeconfig(struct dev_cluster *c, struct session *s, const struct args *args,
                            int opened, struct err *err)
{
    int rc = require_cluster(c, opened, err);
    (void)args;
    if (rc == 0 && (rc = dev_session_open(c, s, err)) == -E_NOT_FOUND)
        return err_set(err, E_NOT_FOUND, "the cluster %s has never run; run: keelson dev up %s",
                       c->name, c->name);
    return rc < 0 ? rc : dev_add_context(c, s, "-", err);
}

/* A kubeconfig that cannot be changed does not keep the cluster alive. */
static bool remove_contexts(const struct dev_cluster *c)
{
    const struct access_context context = dev_cluster_context(c);
    bool removed = true;
    for (const struct json *e = json_first(json_get(c->settings, "kubeconfigs")); e; e = e->next) {
        struct err why = {0};
        int lock = -1;
        if (file_exists(FILE_HERE, json_cstr(e)) &&
            (dev_lock_kubeconfig(c->arena, json_cstr(e), false, &lock, &why) < 0 ||
             access_remove_context(c->arena, json_cstr(e), &context, &why) < 0)) {
            terminal_line(stderr, "keelson: %s", why.text);
            removed = false;
        }
        fd_close(lock);
    }
    return removed;
}

static int down(struct dev_cluster *c, struct session *s, const struct args *args, int opened,
                struct err *err)
{
    (void)s;
    (void)args;
    if (opened < 0 && opened != -E_CORRUPT)
        return opened;
    if (c->dir_fd < 0) {
        terminal_line(stderr, "There is no cluster %s. See: keelson dev list", c->name);
        return 0;
    }
    const bool removed = remove_contexts(c) && opened == 0;
    const int rc = dev_cluster_erase(c, err);
    if (rc < 0)
        return rc;
    terminal_line(stderr, "Deleted the cluster %s.", c->name);
    if (str_find_byte(str_of(getenv("KUBECONFIG")), ':') >= 0)
        terminal_line(stderr, "Warning: another file of $KUBECONFIG may now select a context. "
                              "Check with: kubectl config current-context");
    return removed
               ? 0
               : err_set(err, E_IO, "remove the cluster, user and context %s from your kubeconfig",
                         c->context);
}

static int act_on_cluster(const struct args *args, action_fn *act)
{
    const char *name = dev_take_name(args);
    struct dev_cluster c;
    struct session s;
    struct err err = {0};
    if (!name)
        return 2;
    session_init(&s, &(struct args){0});
    const int opened = dev_cluster_open(&c, s.arena, name, DEV_LOCK_WAIT, &err);
    const int rc = act(&c, &s, args, opened, &err);
    dev_cluster_close(&c);
    return session_finish(&s, rc, &err);
}

int dev_stop_main(const struct args *a)
{
    return act_on_cluster(a, stop);
}

int dev_start_main(const struct args *a)
{
    return act_on_cluster(a, start);
}

int dev_kubeconfig_main(const struct args *a)
{
    return act_on_cluster(a, print_kubeconfig);
}

int dev_down_main(const struct args *a)
{
    return act_on_cluster(a, down);
}

/* ---- list ---- */

/* It also removes what killed processes have left. */
static int add_row(struct terminal_table *table, struct dev_cluster *c, struct err *err)
{
    const bool busy = c->dir_fd < 0, running = !busy && dev_is_running(c->dir_fd);
    if (!c->settings)
        return busy ? 0 : dev_cluster_erase(c, err);
    const char *published = json_path_cstr(c->settings, "publish");
    struct json *item = terminal_table_add(
        table, c->name,
        busy      ? "changing"
        : running ? "running"
                  : "stopped",
        arena_printf(c->arena, "%d", (int)json_path_i64(c->settings, "nodes", 0)), c->context,
        arena_printf(c->arena, "127.0.0.1:%d", (int)json_path_i64(c->settings, "apiPort", 0)),
        published[0] ? published : "<none>", NULL);
    json_set_i64(c->arena, item, "nodes", json_path_i64(c->settings, "nodes", 0));
    json_set_cstr(c->arena, item, "published", published);
    struct json *stopped = json_array_at(c->arena, item, "stoppedNodes");
    for (unsigned i = 0; running && i < DEV_NODES_MAX; i++) {
        if (!dev_node_is_stopped(c->dir_fd, i))
            continue;
        json_append(c->arena, stopped,
                    json_new_cstr(c->arena, arena_printf(c->arena, "node%u", i + 1)));
        terminal_line(stderr, "Warning: node%u of the cluster %s is stopped.", i + 1, c->name);
    }
    return busy || running ? 0 : dev_stop(c->dir_fd, false, err);
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

int dev_find_names(struct arena *a, const char ***ret_names, struct err *err)
{
    CLEANUP_BUF struct buf listing = {0};
    const char *home = NULL;
    int fd = -1, count = 0, rc = dev_home(a, &home, err);
    buf_init(&listing, NAMES_MAX_BYTES);
    if (rc == 0 && file_exists(FILE_HERE, home) &&
        (rc = file_open_dir(FILE_HERE, home, &fd, err)) == 0)
        rc = host_list_directory(fd, &listing, err);
    fd_close(fd);
    const char **names = arena_alloc(a, (buf_len(&listing) + 1) * sizeof *names);
    struct str rest = arena_str(a, buf_str(&listing)), name;
    if (rc < 0 || !names || !rest.p)
        return rc < 0 ? rc : err_set(err, E_NOMEM, "out of memory");
    while (str_split(&rest, 0, &name))
        if (config_name_ok(name))
            names[count++] = name.p;
    qsort(names, (size_t)count, sizeof *names, compare_names);
    *ret_names = names;
    return count;
}

int dev_list_main(const struct args *args)
{
    CLEANUP_ARENA struct arena a = {0};
    struct terminal_table table;
    struct err err = {0};
    const char **names = NULL;
    bool failed = false;
    arena_init(&a, SESSION_ARENA_BYTES);
    terminal_table_init(&table, &a, "NAME", "STATE", "NODES", "CONTEXT", "API", "PUBLISHED", NULL);
    const int count = dev_find_names(&a, &names, &err);
    for (int i = 0; i < count; i++) {
        struct dev_cluster c;
        struct err why = {0};
        if (dev_cluster_open(&c, &a, names[i], DEV_LOCK_TRY, &why) < 0 ||
            add_row(&table, &c, &why) < 0) {
            terminal_line(stderr, "keelson: %s", why.text);
            failed = true;
        }
        dev_cluster_close(&c);
    }
    return terminal_exit_status(
               count < 0 ? count : terminal_table_report(&table, args->flags[FLAG_OUTPUT], &err),
               &err) ||
           failed;
}
