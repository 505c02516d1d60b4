/* `keelson acknowledge`: names findings in the annotation, and waits until the node has taken it.
 */
#include "cmd/cli/commands.h"
#include "cmd/cli/session.h"
#include "lib/port/findings.h"

enum { TIMEOUT_MS = 30 * 1000 };

struct acknowledgement {
    const char *words[2]; /* the node, and an ID or NULL */
    const char *path;
    struct json *chosen; /* the message of each ID */
};

static const struct json *first_finding(const struct json *machine)
{
    return json_first(json_path(machine, "status.findings"));
}

static int check_taken(struct session *s, void *ctx, struct err *err)
{
    const struct acknowledgement *k = ctx;
    struct json *machine;
    const int rc = session_get(s, k->path, &machine, err);
    for (const struct json *f = rc == 0 ? first_finding(machine) : NULL; f; f = f->next)
        if (!json_path_bool(f, "acknowledged", false) &&
            json_get(k->chosen, json_path_cstr(f, "id")))
            return 0;
    return rc < 0 ? rc : 1;
}

/* Returns the value of the annotation. */
static const char *choose(struct arena *a, struct acknowledgement *k, const struct json *machine)
{
    const char *ids = "";
    k->chosen = json_new(a, JSON_OBJECT);
    for (const struct json *f = first_finding(machine); f && ids; f = f->next) {
        const char *id = json_path_cstr(f, "id");
        if (k->words[1] ? !cstr_eq(id, k->words[1]) : json_path_bool(f, "acknowledged", false))
            continue;
        json_set_cstr(a, k->chosen, id, json_path_cstr(f, "message"));
        ids = arena_printf(a, "%s%s%s", ids, ids[0] ? "," : "", id);
    }
    return ids;
}

static int acknowledge(struct session *s, struct acknowledgement *k, struct err *err)
{
    struct arena *a = s->arena;
    struct json *machine, *patch = json_new(a, JSON_OBJECT);
    k->path = session_path(s, MACHINE_API "/nodemachines/", k->words[0], "");
    int rc = session_get(s, k->path, &machine, err);
    if (rc < 0)
        return rc;
    const char *ids = choose(a, k, machine);
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (!ids[0] && k->words[1])
        return err_set(err, E_NOT_FOUND, "%s has no finding %s: see keelson health", k->words[0],
                       k->words[1]);
    if (!ids[0]) {
        terminal_line(stdout, "%s has no findings to acknowledge.", k->words[0]);
        return 0;
    }
    json_set_cstr(a, json_object_at(a, json_object_at(a, patch, "metadata"), "annotations"),
                  FINDINGS_ANNOTATION, ids);
    rc = session_request(
        s, &(struct session_request){.method = "PATCH", .path = k->path, .object = patch}, NULL,
        err);
    if (rc == 0 && (rc = session_wait(s, TIMEOUT_MS, check_taken, k, err)) == -E_TIMEOUT)
        return err_set(err, E_TIMEOUT, "%s does not respond: the findings stay until it does",
                       k->words[0]);
    for (const struct json *f = json_first(k->chosen); rc == 0 && f; f = f->next)
        terminal_line(stdout, "Acknowledged %s: %s.", f->key.p, json_cstr(f));
    return rc;
}

int acknowledge_main(const struct args *a)
{
    struct acknowledgement k = {.words = {a->words[0], a->words[1]}};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    const int rc = session_open(&s, &err);
    return session_finish(&s, rc < 0 ? rc : acknowledge(&s, &k, &err), &err);
}
