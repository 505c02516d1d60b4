/* `keelson dev stop`, `down` and `list`. See dev.h. */
#include "cmd/cli/dev.h"

#include <stdlib.h>

#include "cmd/cli/access.h"
#include "cmd/cli/commands.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/port/host_cleanup.h"
#include "machine/config/config.h"

enum { NAMES_MAX_BYTES = 1024 * 1024 };

static int stop(struct dev_cluster *c, int opened, struct err *err)
{
    if (opened < 0)
        return opened;
    if (!c->settings)
        return err_set(err, E_NOT_FOUND, "there is no cluster %s; see: keelson dev list", c->name);
    const int rc = dev_stop(c->dir_fd, true, err);
    if (rc == 0)
        terminal_line(stderr, "Stopped the cluster %s. To start it again: keelson dev up %s",
                      c->name, c->name);
    return rc;
}

/* A kubeconfig that cannot be changed does not keep the cluster alive. */
static bool remove_contexts(const struct dev_cluster *c)
{
    bool removed = true;
    for (const struct json *e = json_first(json_get(c->settings, "kubeconfigs")); e; e = e->next) {
        struct err why = {0};
        int lock = -1;
        if (file_exists(FILE_HERE, json_cstr(e)) &&
            (dev_lock_kubeconfig(c->arena, json_cstr(e), false, &lock, &why) < 0 ||
             access_remove_context(c->arena, json_cstr(e), c->context, &why) < 0)) {
            terminal_line(stderr, "keelson: %s", why.text);
            removed = false;
        }
        fd_close(lock);
    }
    return removed;
}

static int down(struct dev_cluster *c, int opened, struct err *err)
{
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

static int act_on_cluster(const struct args *args,
                          int (*act)(struct dev_cluster *c, int opened, struct err *err))
{
    CLEANUP_ARENA struct arena a = {0};
    const char *name = dev_take_name(args);
    struct dev_cluster c;
    struct err err = {0};
    if (!name)
        return 2;
    arena_init(&a, SESSION_ARENA_BYTES);
    const int rc = act(&c, dev_cluster_open(&c, &a, name, DEV_LOCK_WAIT, &err), &err);
    dev_cluster_close(&c);
    return terminal_exit_status(rc, &err);
}

int dev_stop_main(const struct args *a)
{
    return act_on_cluster(a, stop);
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
