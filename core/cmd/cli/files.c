/* `keelson files list`, `copy` and `remove`. */
#include "cmd/cli/commands.h"
#include "cmd/cli/repair.h"

struct place {
    const char *const *words; /* a node or a volume, a path, and for copy a file */
    const char *ns;
    const char *node, *path;
};

static bool is_volume(const char *word)
{
    return strchr(word, '/');
}

static int open_place(struct session *s, struct place *p, struct err *err)
{
    struct volume_place volume;
    const char *below = p->words[1] ? p->words[1] : "";
    int rc = session_open(s, err);
    p->node = p->words[0];
    p->path = below;
    if (rc < 0 || !is_volume(p->words[0]) ||
        (rc = volume_find(s, p->words[0], p->ns, &volume, err)) < 0)
        return rc;
    p->node = volume.node;
    p->path = arena_printf(s->arena, "%s%s%s", volume.path, below[0] == '/' ? "" : "/", below);
    return p->path ? 0 : err_set(err, E_NOMEM, "out of memory");
}

static int by_name(const void *a, const void *b)
{
    return str_cmp(json_path_str(*(const struct json *const *)a, "name"),
                   json_path_str(*(const struct json *const *)b, "name"));
}

static int print_files(void *ctx, struct arena *a, const struct json *const *rows, size_t count,
                       struct err *err)
{
    struct terminal_table t;
    (void)ctx;
    terminal_table_init(&t, a, "TYPE", "MODE", "OWNER", "BYTES", "USED", "MODIFIED", "NAME", NULL);
    for (size_t i = 0; i < count; i++) {
        const struct json *row = rows[i];
        const char *type = json_path_cstr(row, "type"), *target = json_path_cstr(row, "target");
        char used[TERMINAL_SIZE_TEXT];
        terminal_table_add(
            &t, type, arena_printf(a, "%04o", (unsigned)json_path_i64(row, "mode", 0)),
            arena_printf(a, "%u:%u", (unsigned)json_path_i64(row, "uid", 0),
                         (unsigned)json_path_i64(row, "gid", 0)),
            cstr_eq(type, "file")
                ? arena_printf(a, "%lld", (long long)json_path_i64(row, "sizeBytes", 0))
                : "-",
            terminal_size((uint64_t)json_path_i64(row, "usedBytes", 0), used),
            json_path_cstr(row, "modified"),
            arena_printf(a, "%s%s%s", json_path_cstr(row, "name"), target[0] ? " -> " : "", target),
            NULL);
    }
    return terminal_table_print(&t, err);
}

int files_list_main(const struct args *a)
{
    struct place p = {.words = a->words, .ns = a->flags[FLAG_NAMESPACE]};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (!p.words[1] && !is_volume(p.words[0]))
        return args_error(a, "files list requires a NODE and a PATH, or pvc/NAME");
    int rc = open_place(&s, &p, &err);
    if (rc == 0)
        rc = repair_print(
            &s, p.node,
            repair_path(&s, p.node, "listfiles", (const char *[]){"path", p.path, NULL}),
            &(struct repair_table){by_name, print_files, NULL, NULL}, &err);
    return session_finish(&s, rc, &err);
}

int files_copy_main(const struct args *a)
{
    struct place p = {.words = a->words, .ns = a->flags[FLAG_NAMESPACE]};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    const int rc = open_place(&s, &p, &err);
    return session_finish(
        &s, rc < 0 ? rc : repair_download(&s, p.node, p.path, p.words[2], DOWNLOAD_ANY, &err),
        &err);
}

static int remove_files(struct session *s, const struct place *p, const char *mode, bool yes,
                        struct err *err)
{
    const char *what = cstr_eq(mode, "contents") ? "everything in " : "";
    const char *const parameters[] = {"path", p->path, "mode", mode, NULL};
    int rc = terminal_confirm(yes, NULL, err, "This removes %s%s on node %s for good.", what,
                              p->path, p->node);
    if (rc == 0)
        rc = repair_send(
            s, p->node,
            (struct session_request){.path = repair_path(s, p->node, "removefiles", parameters)},
            err);
    if (rc == 0)
        terminal_line(stdout, "Removed %s%s on %s.", what, p->path, p->node);
    return rc;
}

int files_remove_main(const struct args *a)
{
    struct place p = {.words = a->words, .ns = a->flags[FLAG_NAMESPACE]};
    const bool recursive = a->flags[FLAG_RECURSIVE], contents = a->flags[FLAG_CONTENTS],
               yes = a->flags[FLAG_YES];
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (!p.words[1][0])
        return args_error(a, "files remove requires a NODE or pvc/NAME, and a PATH");
    const char *mode = contents ? "contents" : recursive ? "recursive" : NULL;
    const int rc = open_place(&s, &p, &err);
    return session_finish(&s, rc < 0 ? rc : remove_files(&s, &p, mode, yes, &err), &err);
}
