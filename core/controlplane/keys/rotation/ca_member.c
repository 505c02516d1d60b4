/* See ca_member.h. One request to the store or to `keys` is in progress at a time, and its
 * completion runs step() again. */
#include "controlplane/keys/rotation/ca_member.h"

#include <stdio.h>

#include "kube/machine_api/node_certificates.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"

#define SET_KEY "!ca/set"
#define SEALED  "!ca/sealed/"

enum {
    RETRY_MS = 1000,
    REPORT_MS = 2000, /* while a previous CA is trusted, the list of clients is kept current */
    ARENA_MAX_BYTES = 16 * 1024 * 1024,
    KEY_TEXT_BYTES = 256,
    ID_BYTES = START_NAME + 1,
};

struct ca_member {
    struct ca_member_options o;
    char id[ID_BYTES];
    struct buf local;
    struct loop_timer timer;
    bool busy;
    bool current;          /* the store has caught up since this process started */
    bool previous_trusted; /* in the published set */
    char published[CERTIFICATE_ID_BYTES], published_trust[CERTIFICATE_ID_BYTES];
    char local_issuer[CERTIFICATE_ID_BYTES];
    char attempted[CERTIFICATE_ID_BYTES]; /* hash of what `keys` was last given to apply */
    char wanted_key[KEY_TEXT_BYTES];      /* base64; "": no keys are missing */
    int64_t set_revision;                 /* when the next generation was requested */
    struct {
        char id[ID_BYTES], key[KEY_TEXT_BYTES], set[CERTIFICATE_ID_BYTES];
    } sealing;
    struct err failure;
};

static void wake(struct ca_member *m)
{
    loop_timer_set(m->o.loop, &m->timer, 0);
}

static void finish(struct ca_member *m, int rc, struct str why)
{
    struct err before = m->failure;
    const bool transient = rc == -E_CONFLICT || rc == -E_CLOSED;
    m->busy = false;
    if (rc == 0)
        m->failure = (struct err){0};
    else if (!transient)
        err_set(&m->failure, -rc, STR_FMT, STR_ARG(why.n ? why : str_of(err_text(rc))));
    if (m->failure.code && !cstr_eq(before.text, m->failure.text))
        log_warn("CA rotation: %s", m->failure.text);
    loop_timer_set(m->o.loop, &m->timer, rc < 0 ? RETRY_MS : 0);
}

static void started(struct ca_member *m, int rc)
{
    if (rc < 0)
        finish(m, rc, STR(""));
}

/* ---- the store ---- */

static void written(void *ctx, const struct store_result *r)
{
    finish(ctx, r->rc, STR(""));
}

static void write_ops(struct ca_member *m, const struct store_op *ops, size_t count)
{
    m->busy = true;
    started(m, store_txn(m->o.store, NULL, 0, ops, count, written, m));
}

static void write_set(struct ca_member *m, struct str text, int64_t revision)
{
    const struct store_compare unchanged = {.key = STR(SET_KEY), .revision = revision};
    const struct store_op op = {.key = STR(SET_KEY), .value = text};
    m->busy = true;
    started(m, store_txn(m->o.store, &unchanged, 1, &op, 1, written, m));
}

static int64_t set_revision(const struct ca_member *m)
{
    const struct store_value *v = store_get(m->o.store, STR(SET_KEY));
    return v ? v->mod_revision : 0;
}

static struct str key_of(struct arena *a, const char *prefix, struct str id)
{
    return arena_join(a, (struct str[]){str_of(prefix), id}, 2);
}

/* NULL if there is none. */
static struct json *read_json(const struct ca_member *m, struct arena *a, struct str key)
{
    const struct store_value *v = key.n ? store_get(m->o.store, key) : NULL;
    struct json *tree = NULL;
    return v && json_parse(a, store_value_bytes(v), NULL, &tree, NULL) == 0 ? tree : NULL;
}

static struct str decode(struct arena *a, struct str base64)
{
    char *bytes = arena_alloc(a, base64.n + 1);
    size_t n;
    return bytes && base64_decode(bytes, &n, base64) == 0 ? str_make(bytes, n) : STR("");
}

/* The encrypted keys for a member, if they are those that it is waiting for. */
static struct str sealed_for(const struct ca_member *m, struct arena *a, struct str id,
                             const char *key)
{
    const struct json *sealed = read_json(m, a, key_of(a, SEALED, id));
    return key[0] && cstr_eq(json_path_cstr(sealed, "key"), key) &&
                   cstr_eq(json_path_cstr(sealed, "set"), m->published)
               ? json_path_str(sealed, "keys")
               : STR("");
}

/* ---- following the set ---- */

static void caught_up(void *ctx, int rc)
{
    struct ca_member *m = ctx;
    m->current = rc == 0;
    m->busy = false;
    loop_timer_set(m->o.loop, &m->timer, rc < 0 ? RETRY_MS : 0);
}

static int publish(struct ca_member *m, struct str text, struct err *err)
{
    CLEANUP_CA_SET struct ca_set set = {0};
    CLEANUP_BUF struct buf trust;
    char id[CERTIFICATE_ID_BYTES], trust_id[CERTIFICATE_ID_BYTES];
    buf_init(&trust, CA_SET_MAX_BYTES);
    trust_id_format(text, id);
    if (cstr_eq(id, m->published))
        return 0;
    int rc = ca_set_parse(text, &set, err);
    if (rc < 0)
        return rc;
    ca_set_write_trust(&set, CA_CLUSTER, &trust);
    if (trust.failed)
        return err_set(err, E_NOMEM, "out of memory");
    memcpy(m->published, id, sizeof id);
    m->previous_trusted = set.trusted_from + 1 < set.count;
    trust_id_format(buf_str(&trust), trust_id);
    if (!cstr_eq(trust_id, m->published_trust))
        m->o.trust_changed(m->o.ctx, buf_str(&trust));
    memcpy(m->published_trust, trust_id, sizeof trust_id);
    return 0;
}

static void applied(void *ctx, int rc, struct str public_der, struct str why)
{
    struct ca_member *m = ctx;
    if (rc == 0 && base64_encoded_size(public_der.n) > sizeof m->wanted_key)
        rc = -E_TOO_LARGE;
    if (rc == 0)
        base64_encode(m->wanted_key, public_der.p, public_der.n);
    else
        m->attempted[0] = 0;
    finish(m, rc, why);
}

static bool start_apply(struct ca_member *m, struct arena *a, struct str stored)
{
    const struct str sealed = sealed_for(m, a, str_of(m->id), m->wanted_key);
    char attempt[CERTIFICATE_ID_BYTES];
    trust_id_format(key_of(a, m->published, sealed), attempt);
    if (cstr_eq(attempt, m->attempted))
        return false;
    memcpy(m->attempted, attempt, sizeof attempt);
    m->busy = true;
    started(m, keys_client_ca_apply(m->o.keys, stored, decode(a, sealed), applied, m));
    return true;
}

static bool start_report(struct ca_member *m, struct arena *a, bool in_sync)
{
    CLEANUP_BUF struct buf text;
    struct json *report = json_new(a, JSON_OBJECT);
    const struct str key = key_of(a, CA_REPORTS, str_of(m->id));
    char set_id[CERTIFICATE_ID_BYTES];
    buf_init(&text, ARENA_MAX_BYTES);
    trust_id_format(buf_str(&m->local), set_id);
    json_set_cstr(a, report, "node", m->o.node_name);
    json_set_cstr(a, report, "set", set_id);
    json_set_cstr(a, report, "issuer", m->local_issuer);
    json_set_cstr(a, report, "key", in_sync ? "" : m->wanted_key);
    if (m->previous_trusted && m->o.list_clients)
        m->o.list_clients(m->o.ctx, a, json_array_at(a, report, "clients"));
    if (json_equal(report, read_json(m, a, key)))
        return false;
    json_write(&text, report);
    const struct store_op ops[] = {{.key = key, .value = buf_str(&text)},
                                   {.key = key_of(a, SEALED, str_of(m->id)), .is_delete = true}};
    if (a->failed || text.failed)
        finish(m, -E_NOMEM, STR(""));
    else
        write_ops(m, ops, in_sync ? 2 : 1);
    return true;
}

/* ---- passing the keys on ---- */

static void sealed(void *ctx, int rc, struct str bytes, struct str why)
{
    struct ca_member *m = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, ARENA_MAX_BYTES);
    if (rc < 0) {
        finish(m, rc, why);
        return;
    }
    char *keys = arena_alloc(&a, base64_encoded_size(bytes.n));
    if (keys)
        base64_encode(keys, bytes.p, bytes.n);
    const struct store_op op = {
        .key = key_of(&a, SEALED, str_of(m->sealing.id)),
        .value = str_of(json_format_arena(&a, "{\"set\":\"%s\",\"key\":\"%s\",\"keys\":\"%s\"}",
                                          m->sealing.set, m->sealing.key, keys ? keys : ""))};
    if (a.failed)
        finish(m, -E_NOMEM, STR(""));
    else
        write_ops(m, &op, 1);
}

struct search {
    struct ca_member *member;
    struct arena *arena;
};

static bool seal_if_wanted(void *ctx, struct store_value *v)
{
    const struct search *s = ctx;
    struct ca_member *m = s->member;
    const struct str key = store_value_key(v);
    const struct str id = str_make(key.p + strlen(CA_REPORTS), key.n - strlen(CA_REPORTS));
    const struct str wanted = json_path_str(read_json(m, s->arena, key), "key");
    const struct str der = decode(s->arena, wanted);
    if (!der.n || !ca_member_is_member(m, id) || sealed_for(m, s->arena, id, wanted.p).n ||
        !str_copy(m->sealing.id, sizeof m->sealing.id, id) ||
        !str_copy(m->sealing.key, sizeof m->sealing.key, wanted))
        return true;
    memcpy(m->sealing.set, m->published, sizeof m->sealing.set);
    m->busy = true;
    started(m, keys_client_ca_seal(m->o.keys, der, sealed, m));
    return false;
}

static void start_seal(struct ca_member *m, struct arena *a)
{
    struct store_snapshot *snapshot;
    int rc = store_snapshot_take(m->o.store, &snapshot);
    if (rc < 0) {
        finish(m, rc, STR(""));
        return;
    }
    store_snapshot_range(snapshot, STR(CA_REPORTS), STR(CA_REPORTS_END), seal_if_wanted,
                         &(struct search){m, a});
    store_snapshot_release(snapshot);
}

static void step(void *ctx)
{
    struct ca_member *m = ctx;
    CLEANUP_ARENA struct arena a;
    struct err err = {0};
    const struct str local = buf_str(&m->local), stored = ca_member_stored(m);
    const bool in_sync = !stored.n || str_eq(stored, local);
    arena_init(&a, ARENA_MAX_BYTES);
    if (m->busy || !local.n || store_removed(m->o.store))
        return;
    /* After a restart the store may be behind `keys`, which must not go back to an older set. */
    const bool unsure = !in_sync && !m->current;
    int rc = publish(m, in_sync || unsure ? local : stored, &err);
    if (rc < 0) {
        finish(m, rc, str_of(err.text));
    } else if (unsure) {
        m->busy = true;
        started(m, store_read(m->o.store, caught_up, m));
    } else if (stored.n) {
        if (m->previous_trusted)
            loop_timer_set(m->o.loop, &m->timer, REPORT_MS);
        if ((in_sync || !start_apply(m, &a, stored)) && !start_report(m, &a, in_sync) && in_sync)
            start_seal(m, &a);
    }
}

static void store_changed(void *ctx, const struct store_event *e)
{
    (void)e;
    wake(ctx);
}

int ca_member_new(const struct ca_member_options *o, struct ca_member **ret_member)
{
    struct store_watch *watch; /* the store frees it */
    struct ca_member *m = mem_zalloc(sizeof *m);
    if (!m)
        return -E_NOMEM;
    m->o = *o;
    if (o->external_etcd)
        STR_MUST_FORMAT(m->id, sizeof m->id, "%s", o->node_name);
    else
        snprintf(m->id, sizeof m->id, "%016llx", (unsigned long long)store_id(o->store));
    buf_init(&m->local, CA_SET_MAX_BYTES);
    loop_timer_init(&m->timer, step, m);
    int rc =
        store_watch_new(o->store, STR("!ca/"), store_revision(o->store), store_changed, m, &watch);
    if (rc < 0)
        mem_free(m);
    else
        *ret_member = m;
    return rc;
}

void ca_member_free(struct ca_member *m)
{
    if (!m)
        return;
    loop_timer_cancel(m->o.loop, &m->timer);
    buf_done(&m->local);
    mem_free(m);
}

void ca_member_set_local(struct ca_member *m, struct str set_text)
{
    CLEANUP_CA_SET struct ca_set set = {0};
    struct err err = {0};
    m->attempted[0] = 0; /* `keys` may have restarted, and lost the key that it asked with */
    wake(m);
    if (str_eq(set_text, buf_str(&m->local)))
        return;
    buf_clear(&m->local);
    if (ca_set_parse(set_text, &set, &err) < 0) {
        log_err("CA rotation: %s", err.text);
        return;
    }
    buf_append_str(&m->local, set_text);
    issuer_id_format(set.at[set.signing].ca[CA_CLUSTER].subject_id, m->local_issuer);
}

/* ---- for the controller ---- */

const struct ca_member_options *ca_member_options(const struct ca_member *m)
{
    return &m->o;
}

struct str ca_member_local(const struct ca_member *m)
{
    return buf_str(&m->local);
}

struct str ca_member_stored(const struct ca_member *m)
{
    const struct store_value *v = store_get(m->o.store, STR(SET_KEY));
    return v ? store_value_bytes(v) : STR("");
}

bool ca_member_lacks_keys(const struct ca_member *m)
{
    const struct str stored = ca_member_stored(m);
    char id[CERTIFICATE_ID_BYTES];
    trust_id_format(stored, id);
    return !m->busy && m->wanted_key[0] && m->attempted[0] && cstr_eq(id, m->published) &&
           !str_eq(stored, buf_str(&m->local));
}

bool ca_member_is_member(const struct ca_member *m, struct str id)
{
    const struct raft_members *members = store_members(m->o.store);
    char text[CERTIFICATE_ID_BYTES];
    if (m->o.external_etcd)
        return true;
    for (uint32_t i = 0; i < members->count; i++) {
        snprintf(text, sizeof text, "%016llx", (unsigned long long)members->at[i].id);
        if (str_is(id, text))
            return true;
    }
    return false;
}

void ca_member_store(struct ca_member *m, struct str set_text)
{
    if (!m->busy)
        write_set(m, set_text, set_revision(m));
}

static void created(void *ctx, int rc, struct str set_text, struct str why)
{
    struct ca_member *m = ctx;
    if (rc < 0)
        finish(m, rc, why);
    else
        write_set(m, set_text, m->set_revision);
}

void ca_member_create_next(struct ca_member *m, const char *request)
{
    if (m->busy)
        return;
    m->busy = true;
    m->set_revision = set_revision(m);
    started(m, keys_client_ca_create(m->o.keys, str_of(request), created, m));
}

void ca_member_delete_report(struct ca_member *m, struct str id)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, ARENA_MAX_BYTES);
    const struct store_op ops[] = {{.key = key_of(&a, CA_REPORTS, id), .is_delete = true},
                                   {.key = key_of(&a, SEALED, id), .is_delete = true}};
    if (!m->busy && !a.failed)
        write_ops(m, ops, 2);
}

const char *ca_member_failure(const struct ca_member *m)
{
    return m->failure.text;
}
