/* See quarantine.h. */
#include "controlplane/quarantine/quarantine.h"

#include "controlplane/api/problems.h"
#include "controlplane/quarantine/crash_handler.h"
#include "controlplane/quarantine/crash_rules.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/gpt.h"
#include "lib/codec/time.h"
#include "lib/port/crypto.h"

#define NAME      "keelson-crashes"
#define STORE_KEY "/core/configmaps/kube-system/" NAME
#define RESET     "run `kubectl -n kube-system delete configmap " NAME "`"

enum { CHECK_MS = 1000, CATCH_UP_MS = 50, MAX_DEPENDENTS = 64, PROBLEM_KEY_BYTES = 32 };

struct quarantine {
    struct quarantine_options o;
    struct store_watch *watch;
    struct loop_timer timer;
    struct crash_rules *rules; /* NULL: there are none */
    uint64_t digest;
    const char *dependents[MAX_DEPENDENTS]; /* components that were refused an index */
    size_t dependent_count;
    size_t reported; /* problems that may be set */
    bool has_local;  /* some records are only on this member */
    bool behind;     /* the store has not caught up with one of those */
    bool publishing, freed;
    int publish_rc;
};

static bool allows(void *ctx, const struct activity *a)
{
    struct quarantine *q = ctx;
    for (size_t i = 0; i < q->dependent_count; i++)
        if (cstr_eq(q->dependents[i], a->component))
            return false;
    if (crash_rules_allow(q->rules, a))
        return true;
    if (a->index) {
        ASSERT(q->dependent_count < MAX_DEPENDENTS);
        q->dependents[q->dependent_count++] = a->component;
    }
    return false;
}

static void add(struct quarantine *q, struct arena *a, struct crash_rules *rules,
                const struct crash *c)
{
    const struct str key = crash_store_key(c, a);
    const struct store_value *v = key.n ? store_get(q->o.store, key) : NULL;
    const bool changed =
        key.n && store_revision(q->o.store) >= c->revision && (!v || v->mod_revision > c->revision);
    crash_rules_add(rules, c, changed, loop_realtime_ns(q->o.loop) / 1000);
}

static struct json *parse(struct arena *a, struct str text)
{
    struct json *j = NULL;
    return text.n && json_parse(a, text, NULL, &j, NULL) == 0 ? j : NULL;
}

static struct json *read_config_map(struct quarantine *q, struct arena *a)
{
    const struct store_value *v = store_get(q->o.store, STR(STORE_KEY));
    return v ? parse(a, store_value_bytes(v)) : NULL;
}

/* On failure, the rules stay as they are. */
static int load(struct quarantine *q)
{
    struct arena a CLEANUP_ARENA;
    struct crash c;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *j =
        json_first(parse(&a, json_path_str(read_config_map(q, &a), "data.crashes")));
    struct crash_rules *rules = mem_alloc(sizeof *rules);
    if (!rules)
        return -E_NOMEM;
    rules->count = 0;
    for (size_t i = 0; j && i < CRASH_MAX_RULES; i++, j = j->next)
        if (crash_from_json(j, &c))
            add(q, &a, rules, &c);
    q->has_local = q->behind = false;
    for (unsigned slot = 0; crash_handler_read(slot, &c); slot++) {
        q->has_local = true;
        q->behind |= store_revision(q->o.store) < c.revision && !store_leading(q->o.store);
        add(q, &a, rules, &c);
    }
    if (a.failed || !rules->count) {
        mem_free(rules);
        rules = NULL;
    }
    if (a.failed)
        return -E_NOMEM;
    mem_free(q->rules);
    q->rules = rules;
    q->digest = rules ? crash_rules_digest(rules) : 0;
    loop_activities(q->o.loop)->filter = q->digest ? allows : NULL;
    return 0;
}

static void published(void *ctx, const struct store_result *result)
{
    struct quarantine *q = ctx;
    q->publishing = false;
    if (q->freed) {
        mem_free(q);
        return;
    }
    if (result->rc == 0)
        crash_handler_clear();
    if (result->rc == 0 || result->rc == -E_CONFLICT)
        loop_timer_set(q->o.loop, &q->timer, 0);
    else if (result->rc != q->publish_rc)
        log_warn("cannot write ConfigMap kube-system/" NAME ": %s; retrying", err_text(result->rc));
    q->publish_rc = result->rc;
}

static struct json *new_config_map(struct quarantine *q, struct arena *a)
{
    char now[TIME_TEXT], uid[GPT_GUID_TEXT];
    uint8_t random[GPT_GUID];
    struct json *map = json_new(a, JSON_OBJECT), *meta = json_object_at(a, map, "metadata");
    time_format(loop_realtime_ns(q->o.loop) / 1000, now);
    crypto_random(random, sizeof random);
    gpt_guid_from_random(random);
    json_set_cstr(a, meta, "name", NAME);
    json_set_cstr(a, meta, "namespace", "kube-system");
    json_set_cstr(a, meta, "uid", gpt_guid_format(random, uid));
    json_set_cstr(a, meta, "creationTimestamp", now);
    return map;
}

static int publish(struct quarantine *q)
{
    struct arena a CLEANUP_ARENA;
    struct buf text CLEANUP_BUF;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    buf_init(&text, LIMIT_OBJECT_BYTES);
    const struct store_value *v = store_get(q->o.store, STR(STORE_KEY));
    struct json *map = v ? read_config_map(q, &a) : new_config_map(q, &a);
    struct json *list = json_new(&a, JSON_ARRAY);
    for (size_t i = 0; i < q->rules->count; i++)
        json_append(&a, list, crash_to_json(&q->rules->at[i].crash, &a));
    json_write(&text, list);
    json_set_str(&a, json_object_at(&a, map, "data"), "crashes", buf_str(&text));
    if (!map || a.failed || text.failed)
        return -E_NOMEM;
    buf_clear(&text);
    json_write(&text, map);
    const struct store_compare unchanged = {.kind = STORE_COMPARE_MOD_REVISION,
                                            .key = STR(STORE_KEY),
                                            .revision = v ? v->mod_revision : 0};
    const struct store_op put = {.key = STR(STORE_KEY), .value = buf_str(&text)};
    int rc = text.failed ? -E_NOMEM : store_txn(q->o.store, &unchanged, 1, &put, 1, published, q);
    q->publishing = rc == 0;
    return rc;
}

static const char *consequence(const struct crash_rule *rule)
{
    if (rule->effect == CRASH_DISABLES)
        return "it is disabled after repeated crashes. Remove the cause, then " RESET;
    if (rule->effect == CRASH_PAUSES)
        return "it is paused until the object is edited or deleted";
    if (rule->effect == CRASH_SKIPS_KEY)
        return rule->crash.name[0] ? "it skips the object until that is edited or deleted"
                                   : "it skips that. To retry, " RESET;
    return "to dismiss this, " RESET;
}

static void report_rule(struct quarantine *q, const char *key, const struct crash_rule *rule)
{
    char text[CRASH_DESCRIPTION_BYTES], others[256] = "";
    const bool applies = rule->effect != CRASH_NO_EFFECT;
    crash_describe(&rule->crash, text);
    for (size_t i = 0; applies && rule->crash.index[0] && i < q->dependent_count; i++)
        str_shorten_append(others, sizeof others, "%s%s",
                           i ? ", " : ". Waiting for an index: ", q->dependents[i]);
    api_problem_set(q->o.api, key, applies ? API_PROBLEM : API_WARNING, "%s; %s%s", text,
                    consequence(rule), others);
    const char *slash = strrchr(rule->crash.resource, '/');
    api_problem_about(q->o.api, key, "Controller crashed", slash ? slash + 1 : rule->crash.resource,
                      str_of(rule->crash.namespace), str_of(rule->crash.name));
}

/* What all members know is reported only by the leader. */
static void report(struct quarantine *q)
{
    const bool reports = q->rules && (q->has_local || store_leading(q->o.store));
    const size_t count = reports ? q->rules->count : 0;
    for (size_t i = 0; i < count || i < q->reported; i++) {
        char key[PROBLEM_KEY_BYTES];
        STR_MUST_FORMAT(key, sizeof key, "crash-%02zu", i);
        if (i < count && q->rules->at[i].state != CRASH_FOREIGN)
            report_rule(q, key, &q->rules->at[i]);
        else
            api_problem_clear(q->o.api, key);
    }
    q->reported = count;
}

static void check(void *ctx)
{
    struct quarantine *q = ctx;
    const uint64_t before = q->digest;
    int rc = load(q);
    if (rc < 0 || q->rules)
        loop_timer_set(q->o.loop, &q->timer, q->behind ? CATCH_UP_MS : CHECK_MS);
    if (rc < 0)
        return;
    if (q->digest != before) {
        q->dependent_count = 0;
        q->o.restart(q->o.ctx);
    }
    if (q->has_local && !q->rules)
        crash_handler_clear();
    else if (q->has_local && !q->behind && !q->publishing && (rc = publish(q)) < 0)
        published(q, &(struct store_result){.rc = rc});
    report(q);
}

static void config_map_changed(void *ctx, const struct store_event *e)
{
    struct quarantine *q = ctx;
    (void)e;
    loop_timer_set(q->o.loop, &q->timer, 0);
}

int quarantine_new(const struct quarantine_options *o, struct quarantine **ret_quarantine,
                   struct err *err)
{
    struct quarantine *q = mem_zalloc(sizeof *q);
    if (!q)
        return err_set(err, E_NOMEM, "crash records: out of memory");
    q->o = *o;
    loop_timer_init(&q->timer, check, q);
    loop_activities(o->loop)->filter_ctx = q;
    crash_handler_open(o->dir_fd, o->loop, o->store);
    int rc = store_watch_new(o->store, STR(STORE_KEY), store_revision(o->store), config_map_changed,
                             q, &q->watch);
    if (rc < 0 || (rc = load(q)) < 0) {
        quarantine_free(q);
        return err_set(err, -rc, "crash records: %s", err_text(rc));
    }
    loop_timer_set(o->loop, &q->timer, 0);
    *ret_quarantine = q;
    return 0;
}

void quarantine_free(struct quarantine *q)
{
    if (!q)
        return;
    crash_handler_close();
    loop_activities(q->o.loop)->filter = NULL;
    loop_timer_cancel(q->o.loop, &q->timer);
    store_watch_free(q->watch);
    mem_free(q->rules);
    q->freed = true;
    if (!q->publishing)
        mem_free(q);
}
