/* Read-only commands: state, list, ps. */
#include <pwd.h>

#include "lib/base/map.h"
#include "lib/codec/time.h"
#include "node/oci/cli_int.h"

static struct json *describe(const struct standalone *c, const char *owner)
{
    struct arena *a = c->a;
    struct json *j = json_new(a, JSON_OBJECT), *kept;
    char created[TIME_TEXT];
    time_format_micro(c->created_us, created);
    json_set_cstr(a, j, "ociVersion", CONTAINER_OCI_VERSION);
    json_set_cstr(a, j, "id", c->id);
    json_set_i64(a, j, "pid", c->pid);
    json_set_cstr(a, j, "status", standalone_status_name(c->status));
    json_set_cstr(a, j, "bundle", c->bundle);
    json_set_cstr(a, j, "rootfs", c->rootfs);
    json_set_cstr(a, j, "created", created);
    if (json_parse(a, str_of(c->state), NULL, &kept, NULL) == 0 && json_get(kept, "annotations"))
        json_set(a, j, "annotations", json_clone(a, json_get(kept, "annotations")));
    json_set_str(a, j, "owner", str_of(owner));
    return j;
}

int oci_state(struct oci_call *call, struct err *err)
{
    (void)err;
    oci_print(call, describe(&call->container, ""));
    return 0;
}

static void put_table(struct buf *out, const struct json *all)
{
    int id = 9, bundle = 9;
    for (const struct json *j = json_first(all); j; j = j->next) {
        int n = (int)json_path_str(j, "id").n, m = (int)json_path_str(j, "bundle").n;
        id = n > id ? n : id;
        bundle = m > bundle ? m : bundle;
    }
    buf_printf(out, "%-*s   %-11s %-11s %-*s   %-29s %s\n", id, "ID", "PID", "STATUS", bundle,
               "BUNDLE", "CREATED", "OWNER");
    for (const struct json *j = json_first(all); j; j = j->next)
        buf_printf(out, "%-*s   %-11d %-11s %-*s   %-29s %s\n", id, json_path_cstr(j, "id"),
                   (int)json_path_i64(j, "pid", 0), json_path_cstr(j, "status"), bundle,
                   json_path_cstr(j, "bundle"), json_path_cstr(j, "created"),
                   json_path_cstr(j, "owner"));
}

static void put_line(struct buf *out, const struct json *j)
{
    json_write(out, j);
    buf_putc(out, '\n');
}

int oci_list(struct oci_call *call, struct err *err)
{
    struct json *all = json_new(call->a, JSON_ARRAY);
    const char *const *ids;
    int rc = standalone_list(call->a, call->container.root, &ids, err);
    if (rc < 0)
        return rc;
    for (; *ids; ids++) {
        struct standalone c = call->container;
        c.id = *ids;
        if ((rc = standalone_open(&c, err)) == 0) {
            const struct passwd *user = getpwuid(c.owner);
            json_append(c.a, all,
                        describe(&c, user ? user->pw_name : arena_printf(c.a, "#%u", c.owner)));
        } else if (rc != -E_NOT_FOUND) /* deleted meanwhile */
            oci_warn(call, err->text);
        standalone_close(&c);
    }
    if (oci_switch(call, "quiet")) {
        for (const struct json *j = json_first(all); j; j = j->next)
            buf_printf(&call->out, "%s\n", json_path_cstr(j, "id"));
    } else if (cstr_eq(oci_option(call, "format"), "json"))
        put_line(&call->out, json_count(all) ? all : NULL);
    else
        put_table(&call->out, all);
    return 0;
}

/* Empty past the last. */
static struct str column_of(struct str line, int column)
{
    struct str word;
    while (str_split(&line, ' ', &word))
        if (word.n && column-- == 0)
            return word;
    return STR("");
}

/* The lines of ps(1) that are about these pids. */
static int put_processes(struct oci_call *call, const struct map *pids, struct err *err)
{
    struct str lines, line;
    size_t count = 0;
    int column = 0;
    while (call->words[count])
        count++;
    const char **args = arena_zalloc(call->a, (count + 3) * sizeof *args);
    if (!args)
        return err_set(err, E_NOMEM, "out of memory");
    args[0] = "ps";
    args[1] = "-ef";
    memcpy(args + 1, call->words, count * sizeof *args);
    int rc = standalone_ps(call->a, args, &lines, err);
    if (rc < 0)
        return rc;
    str_split(&lines, '\n', &line);
    while (!str_is(column_of(line, column), "PID"))
        if (!column_of(line, column++).n)
            return err_set(err, E_BAD_REQUEST, "the output of ps has no PID column");
    buf_printf(&call->out, STR_FMT "\n", STR_ARG(line));
    while (str_split(&lines, '\n', &line))
        if (map_has(pids, column_of(line, column)))
            buf_printf(&call->out, STR_FMT "\n", STR_ARG(line));
    return 0;
}

int oci_ps(struct oci_call *call, struct err *err)
{
    struct buf text CLEANUP_BUF;
    struct json *list = json_new(call->a, JSON_ARRAY);
    struct map pids = {0};
    buf_init(&text, OCI_OUTPUT_BYTES);
    int rc = standalone_pids(&call->container, &text, err);
    struct str lines = buf_str(&text), line;
    for (int64_t pid; rc == 0 && str_split(&lines, '\n', &line) && str_to_i64(line, &pid) == 0;)
        if (map_set(&pids, line, json_append(call->a, list, json_new_i64(call->a, pid)), NULL) < 0)
            rc = err_set(err, E_NOMEM, "out of memory");
    if (rc == 0 && cstr_eq(oci_option(call, "format"), "json"))
        put_line(&call->out, list);
    else if (rc == 0)
        rc = put_processes(call, &pids, err);
    map_done(&pids, NULL);
    return rc;
}
