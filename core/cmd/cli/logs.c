/* `keelson logs` and `keelson support-bundle`, through the API or a node's rescue port. */
#include "cmd/cli/commands.h"
#include "cmd/cli/repair.h"
#include "lib/codec/names.h"
#include "lib/codec/time.h"
#include "lib/net/url.h"
#include "lib/port/workstation.h"

enum { SOURCES_MAX = 4, TEXT_MAX_BYTES = 64 * 1024 * 1024 };

struct target {
    const char *node; /* with rescue: its address */
    const char *pin;
    bool rescue;
};

static int open_target(struct session *s, const struct target *t, struct err *err)
{
    return t->rescue ? session_open_rescue(s, t->node, t->pin, err) : session_open(s, err);
}

static const char *path_on(struct session *s, const char *node, const char *path)
{
    if (s->rescue || !path)
        return path;
    return session_path(s, "/api/v1/nodes/", node, arena_printf(s->arena, "/proxy%s", path));
}

static int fetch(struct session *s, const struct session_request *r, struct err *err)
{
    const int rc = session_request(s, r, NULL, err);
    if (session_is_transient(rc) && !s->rescue && !session_dev_cluster(s))
        return err_wrap(err, rc,
                        "the API does not deliver it (try --rescue with the node's address, or on "
                        "a Linux host journalctl -u keelson)");
    return rc;
}

/* ---- logs ---- */

struct log_query {
    const char *words[1 + SOURCES_MAX + 1]; /* the node, then sources */
    const char *tail, *pattern;
    int64_t since_ms;
    bool previous, follow;
};

/* A character may be split between two pieces; its beginning waits in `pending`. */
static int print_log(void *ctx, struct str bytes, struct err *err)
{
    CLEANUP_BUF struct buf escaped = {0};
    struct buf *pending = ctx;
    buf_init(&escaped, TEXT_MAX_BYTES);
    buf_append_str(pending, bytes);
    struct str text = buf_str(pending);
    text.n -= bytes.n ? terminal_incomplete_bytes(text) : 0;
    terminal_escape(&escaped, text, true);
    buf_consume(pending, text.n);
    if (pending->failed || escaped.failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (fwrite(buf_str(&escaped).p, 1, buf_len(&escaped), stdout) != buf_len(&escaped) ||
        fflush(stdout) != 0)
        return err_set_errno(err, "cannot write standard output");
    return 0;
}

static void put_parameter(struct buf *path, const char *name, const char *value)
{
    if (!value)
        return;
    buf_printf(path, "%s%s=", str_ends(buf_str(path), STR("?")) ? "" : "&", name);
    url_encode(path, str_of(value));
}

static int read_log(struct session *s, const struct log_query *q, struct err *err)
{
    CLEANUP_BUF struct buf path = {0};
    CLEANUP_BUF struct buf pending = {0};
    char since[TIME_TEXT];
    buf_init(&path, TEXT_MAX_BYTES);
    buf_init(&pending, TEXT_MAX_BYTES);
    buf_puts(&path, q->follow ? "followlog?" : "/logs/?");
    if (!q->words[1])
        buf_puts(&path, "query=kernel&query=keelson");
    for (const char *const *source = q->words + 1; *source; source++)
        put_parameter(&path, "query", *source);
    put_parameter(&path, "tailLines", q->tail);
    put_parameter(&path, "pattern", q->pattern);
    put_parameter(&path, "boot", q->previous ? "-1" : NULL);
    if (q->since_ms) {
        /* Entries have the node's time, which any response tells. */
        const int rc = session_get(s, s->rescue ? "/" : "/version", NULL, err);
        if (rc < 0 && !s->status)
            return rc;
        const int64_t since_ms = s->server_time_ms - q->since_ms;
        time_format(since_ms > 0 ? since_ms * 1000 : 0, since);
        put_parameter(&path, "sinceTime", since);
    }
    struct session_request r = {.sink = print_log, .ctx = &pending};
    if (!path.failed)
        r.path = q->follow ? repair_path(s, q->words[0], buf_cstr(&path), NULL)
                           : path_on(s, q->words[0], buf_cstr(&path));
    const int rc = q->follow ? repair_send(s, q->words[0], r, err) : fetch(s, &r, err);
    return rc < 0 ? rc : print_log(&pending, STR(""), err);
}

int logs_main(const struct args *a)
{
    struct log_query q = {.tail = cstr_eq(a->flags[FLAG_TAIL], "-1") ? NULL : a->flags[FLAG_TAIL],
                          .pattern = a->flags[FLAG_GREP],
                          .since_ms = args_duration_ms(a, FLAG_SINCE, 0),
                          .previous = a->flags[FLAG_PREVIOUS],
                          .follow = a->flags[FLAG_FOLLOW]};
    struct target t = {
        .node = a->words[0], .pin = a->flags[FLAG_PIN], .rescue = a->flags[FLAG_RESCUE]};
    uint64_t lines;
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (!args_copy_words(a, 1 + SOURCES_MAX, q.words))
        return 2;
    if (!t.node[0])
        return args_error(a, "logs requires a NODE, or --rescue and an ADDRESS");
    if (t.pin && !t.rescue)
        return args_error(a, "--pin requires --rescue");
    if (q.follow && (q.previous || t.rescue))
        return args_error(a, "--follow cannot be used with --previous or --rescue");
    if (q.tail && str_to_u64(str_of(q.tail), &lines) < 0)
        return args_error(a, "--tail '%s': expected a number of lines", q.tail);
    int rc = open_target(&s, &t, &err);
    if (rc == 0 && (rc = read_log(&s, &q, &err)) < 0 && s.status == 400 && strchr(t.node, '/'))
        err_wrap(&err, rc, "for a pod's log, use kubectl logs");
    return session_finish(&s, rc, &err);
}

/* ---- support bundles ---- */

static int write_piece(void *ctx, struct str bytes, struct err *err)
{
    return workstation_output_write(ctx, bytes, err);
}

static int save_bundle(struct session *s, const char *node, const char *file, struct err *err)
{
    struct workstation_output out;
    if (!file && !s->rescue && names_dns1123_subdomain(str_of(node)))
        return err_set(err, E_INVALID, "'%s' is not the name of a node", node);
    if (!file && !(file = arena_printf(s->arena, "%s-support.tar.gz", s->rescue ? "rescue" : node)))
        return err_set(err, E_NOMEM, "out of memory");
    int rc = workstation_output_open(&out, file, err);
    if (rc < 0)
        return rc;
    const struct session_request r = {.path = path_on(s, node, "/support-bundle"),
                                      .sink = write_piece,
                                      .ctx = &out,
                                      .progress = node};
    if (workstation_terminal_columns(out.fd))
        rc = err_set(err, E_INVALID, "a support bundle is not text: write it to a file");
    if (rc == 0 && (rc = fetch(s, &r, err)) == 0)
        rc = workstation_output_commit(&out, err);
    if (rc == 0 && !out.direct)
        terminal_line(stdout, "Wrote %s.", file);
    workstation_output_close(&out);
    return rc < 0 ? err_wrap(err, rc, "node %s", node) : 0;
}

static int save_all_bundles(struct session *s, struct err *err)
{
    const struct json *nodes = NULL;
    unsigned failed = 0;
    const int rc = session_get_nodes(s, &nodes, err);
    if (rc < 0)
        return rc;
    for (const struct json *n = json_first(nodes); n; n = n->next) {
        struct err why = {0};
        if (save_bundle(s, json_path_cstr(n, "metadata.name"), NULL, &why) < 0) {
            terminal_line(stderr, "keelson: %s", why.text);
            failed++;
        }
    }
    if (failed)
        return err_set(err, E_UNAVAILABLE, "%u of %u nodes gave no support bundle", failed,
                       json_count(nodes));
    return 0;
}

int support_bundle_main(const struct args *a)
{
    struct target t = {
        .node = a->words[0], .pin = a->flags[FLAG_PIN], .rescue = a->flags[FLAG_RESCUE]};
    const char *file = a->flags[FLAG_OUT];
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (!t.node && (file || t.rescue))
        return args_error(a, "support-bundle requires a NODE with --out or --rescue");
    if (t.pin && !t.rescue)
        return args_error(a, "--pin requires --rescue");
    int rc = open_target(&s, &t, &err);
    if (rc == 0)
        rc = t.node ? save_bundle(&s, t.node, file, &err) : save_all_bundles(&s, &err);
    return session_finish(&s, rc, &err);
}
