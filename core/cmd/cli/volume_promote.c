/* `keelson volume promote`: sets spec.promote of a ReplicatedVolume, and waits for its node. */
#include "cmd/cli/commands.h"
#include "cmd/cli/repair.h"
#include "kube/volume/replica_record.h"
#include "kube/volume/replicated.h"

enum { DEFAULT_TIMEOUT_MS = 2 * 60 * 1000 };

struct promotion {
    const char *word, *ns, *node;
    bool yes;
    int64_t timeout_ms;
    const char *path; /* of the record */
    int64_t epoch;    /* the order is void in any other */
};

static int check_needed(const struct promotion *p, const struct json *record, struct err *err)
{
    const struct json *copies = json_first(json_path(record, "spec.copies"));
    const struct json *report = replicated_report(record, str_of(p->node));
    const char *phase = json_path_cstr(record, "status.phase");
    const char *state = json_path_cstr(report, "state"),
               *message = json_path_cstr(report, "message");
    if (!replicated_copy(record, str_of(p->node)))
        return err_set(err, E_INVALID, "node %s has no copy of %s: its copies are on %s and %s",
                       p->node, p->word, json_path_cstr(copies, "node"),
                       json_path_cstr(copies ? copies->next : NULL, "node"));
    if (!cstr_eq(phase, REPLICATED_WAITING))
        return err_set(err, E_CONFLICT, "%s is %s, and only a Waiting volume needs a promotion",
                       p->word, phase[0] ? phase : "not examined yet");
    if (json_path_bool(report, "candidate", false))
        return err_set(err, E_CONFLICT,
                       "the copy on node %s is current, and needs no promotion. %s", p->node,
                       json_path_cstr(record, "status.message"));
    if (!state[0])
        return err_set(err, E_CONFLICT,
                       "node %s has not reported its copy of %s: start it, and try again", p->node,
                       p->word);
    if (replicated_is_absent(report) || cstr_eq(state, replica_state_name(REPLICA_UNAVAILABLE)))
        return err_set(err, E_CONFLICT, "node %s has no usable copy of %s: it is %s%s%s", p->node,
                       p->word, state, message[0] ? ": " : "", message);
    return 0;
}

/* record: the patch fails if it has changed. NULL: the order is withdrawn. */
static int patch(struct session *s, const struct promotion *p, const struct json *record,
                 struct err *err)
{
    struct arena *a = s->arena;
    struct json *body = json_new(a, JSON_OBJECT);
    struct json *order = json_new(a, record ? JSON_OBJECT : JSON_NULL);
    json_set_path(a, body, "spec.promote", order);
    if (record) {
        json_set_str(a, json_object_at(a, body, "metadata"), "resourceVersion",
                     json_path_str(record, "metadata.resourceVersion"));
        json_set_cstr(a, order, "node", p->node);
        json_set_i64(a, order, "epoch", p->epoch);
    }
    return session_request(
        s, &(struct session_request){.method = "PATCH", .path = p->path, .object = body}, NULL,
        err);
}

static int check_promoted(struct session *s, void *ctx, struct err *err)
{
    const struct promotion *p = ctx;
    struct json *record;
    const int rc = session_get(s, p->path, &record, err);
    if (rc < 0)
        return rc;
    const struct json *report = replicated_report(record, str_of(p->node));
    const char *message = json_path_cstr(report, "message");
    if (json_path_i64(record, "status.epoch", 0) != p->epoch) {
        if (!str_is(json_path_str(record, "status.primary"), p->node))
            return err_set(err, E_CONFLICT,
                           "%s has continued in another way before %s was promoted: see kubectl "
                           "get replicatedvolumes",
                           p->word, p->node);
        if (json_path_bool(report, "mounted", false))
            return 1;
    }
    progress_update(&s->progress, "waiting for %s to promote its copy%s%s", p->node,
                    message[0] ? ": " : "", message);
    return 0;
}

static int promote(struct session *s, struct promotion *p, struct err *err)
{
    struct volume_place volume;
    struct json *record;
    int rc = session_open(s, err);
    if (rc < 0)
        return rc;
    if ((rc = volume_find(s, p->word, p->ns, &volume, err)) < 0)
        return rc == -E_NOT_FOUND ? err_wrap(err, rc, "name a claim, or a volume as pv/NAME") : rc;
    if (!volume.replicated)
        return err_set(err, E_INVALID, "%s is not a replicated volume", p->word);
    p->path = session_path(s, REPLICATED_VOLUMES_PATH "/", volume.name, "");
    if ((rc = session_get(s, p->path, &record, err)) < 0 || (rc = check_needed(p, record, err)) < 0)
        return rc;
    const char *peer = replicated_peer(record, str_of(p->node)).p;
    p->epoch = json_path_i64(record, "status.epoch", 0);
    terminal_line(stderr, "%s is Waiting: %s", p->word, json_path_cstr(record, "status.message"));
    rc = terminal_confirm(p->yes, p->node, err,
                          "This continues %s from the copy on %s. Writes that only %s has are "
                          "lost for good: its copy is overwritten when it returns. Make sure that "
                          "%s is off, or two pods may write at once.",
                          p->word, p->node, peer, peer);
    if (rc < 0)
        return rc;
    if ((rc = patch(s, p, record, err)) < 0)
        return s->status == 409
                   ? err_set(err, E_CONFLICT, "%s has changed meanwhile: run the command again",
                             p->word)
                   : rc;
    rc = session_wait(s, p->timeout_ms, check_promoted, p, err);
    /* The node could follow it much later, when the other copy is back. */
    if (rc == -E_TIMEOUT && patch(s, p, NULL, &(struct err){0}) < 0)
        return err_wrap(err, rc, "spec.promote of %s is still set", volume.name);
    if (rc == 0)
        terminal_line(stdout, "Promoted the copy of %s on %s.", p->word, p->node);
    return rc;
}

int volume_promote_main(const struct args *a)
{
    struct promotion p = {.word = a->words[0],
                          .ns = a->flags[FLAG_NAMESPACE],
                          .node = a->flags[FLAG_NODE],
                          .yes = a->flags[FLAG_YES],
                          .timeout_ms = args_duration_ms(a, FLAG_TIMEOUT, DEFAULT_TIMEOUT_MS)};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (!p.node)
        return args_error(a, "volume promote requires --node NODE");
    return session_finish(&s, promote(&s, &p, &err), &err);
}
