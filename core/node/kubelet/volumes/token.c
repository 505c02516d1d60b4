/* Service-account tokens of projected volumes. See volumes.h. */
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "kube/machine_api/token_annotation.h"
#include "lib/codec/jwt.h"
#include "lib/codec/time.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/volumes/volumes_int.h"
#include "lib/port/fd.h"

enum {
    DEFAULT_SECONDS = 3600,
    RENEW_PERCENT = 80,
    LONGEST_MS = 24 * 3600 * 1000, /* renewed at least once a day, as upstream */
    CHECK_MS = 60 * 1000,          /* whether the wall clock was stepped */
    SPREAD_MS = 5000,              /* of the requests when all tokens are renewed */
    TOKEN_FILE_BYTES = 64 * 1024,
    RETRY_FIRST_MS = 500,
    RETRY_LONGEST_MS = 60 * 1000,
};

struct token {
    struct list link;
    struct volume *volume;
    char *account, *audience;
    int64_t seconds;
    char *text;    /* NULL: none yet */
    char expiration[TIME_TEXT];
    char *failure; /* of the last try */
    struct client_call *call;
    struct loop_timer timer;
    int64_t retry_ms;
    int64_t skew_retry_ms;             /* 0: the clocks of this node and of the issuer agree */
    int64_t due_ms;                    /* monotonic; 0: when the timer fires */
    int64_t wall_from_ms, wall_due_ms; /* it is also due when the wall clock leaves this range */
};

static void token_free(struct token *t)
{
    struct node *n = t->volume->pod->node;
    loop_timer_cancel(n->loop, &t->timer);
    if (t->call)
        client_cancel(n->client, t->call);
    list_remove(&t->link);
    mem_free(t->account);
    mem_free(t->audience);
    if (t->text)
        mem_free_secret(t->text, strlen(t->text));
    mem_free(t->failure);
    mem_free(t);
}

void tokens_free(struct volume *v)
{
    struct token *t, *next;
    LIST_EACH_SAFE (t, next, &v->tokens, link)
        token_free(t);
    map_done(&v->token_index, NULL);
}

/* ---- the offline copy ---- */

static const char *copy_key(const struct token *t, struct arena *a)
{
    if (t->volume->plugin)
        return NULL;
    return arena_printf(a, "the token of volume %s for \"%s\" and %lld s", t->volume->name, t->audience,
                        (long long)t->seconds);
}

/* It may have expired, but the pod can start, and gets a new one when the API server is back. */
static void restore_copy(struct token *t)
{
    struct pod *p = t->volume->pod;
    struct arena a CLEANUP_ARENA;
    struct buf text CLEANUP_BUF;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    buf_init(&text, LIMIT_BODY_BYTES);
    const char *key = copy_key(t, &a);
    if (key && offline_get(p->node->o.offline, p->uid, key, &text))
        t->text = buf_take(&text, NULL);
}

/* ---- asking ---- */

static void failed(struct token *t, const char *why)
{
    node_text_set(&t->failure, why);
    t->due_ms = 0;
    loop_timer_set(t->volume->pod->node->loop, &t->timer, t->retry_ms);
    t->retry_ms = t->retry_ms * 2 < RETRY_LONGEST_MS ? t->retry_ms * 2 : RETRY_LONGEST_MS;
    volumes_changed(t->volume->pod);
}

static int64_t renew_after_ms(int64_t life_ms)
{
    int64_t ms = life_ms * RENEW_PERCENT / 100;
    return ms > LONGEST_MS ? LONGEST_MS : ms < 1000 ? 1000 : ms;
}

/* issuer_now_ms is the time by the clock of the API server that signed the token. While that clock
 * and this node's disagree, one is wrong and the token may be useless, so it is replaced early,
 * with a back-off. */
static void renew_in(struct token *t, int64_t issuer_now_ms, int64_t renew_ms)
{
    struct loop *loop = t->volume->pod->node->loop;
    t->due_ms = loop_now_ms(loop) + renew_ms;
    t->wall_from_ms = issuer_now_ms - CHECK_MS;
    t->wall_due_ms = issuer_now_ms + renew_ms;
    const int64_t wall_ms = loop_realtime_ns(loop) / 1000000;
    if (wall_ms >= t->wall_from_ms && wall_ms < t->wall_due_ms)
        t->skew_retry_ms = 0;
    else if (t->skew_retry_ms < renew_ms)
        t->skew_retry_ms = t->skew_retry_ms ? 2 * t->skew_retry_ms : CHECK_MS;
    const int64_t check_ms = t->skew_retry_ms ?: CHECK_MS;
    loop_timer_set(loop, &t->timer, renew_ms < check_ms ? renew_ms : check_ms);
}

static void answered(void *ctx, const struct client_reply *r)
{
    struct token *t = ctx;
    struct node *n = t->volume->pod->node;
    struct arena a CLEANUP_ARENA = {0};
    struct json *tree = NULL;
    t->call = NULL;
    if (r->rc < 0) {
        failed(t, r->message);
        return;
    }
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_parse(&a, r->body, NULL, &tree, NULL) < 0 || !json_path_cstr(tree, "status.token")[0]) {
        failed(t, "the TokenRequest response has no token");
        return;
    }
    if (t->text)
        mem_free_secret(t->text, strlen(t->text));
    t->text = mem_strdup(json_path_cstr(tree, "status.token"));
    if (!str_copy(t->expiration, sizeof t->expiration, json_path_str(tree, "status.expirationTimestamp")))
        t->expiration[0] = 0; /* it is no time */
    const char *key = copy_key(t, &a);
    if (key && t->text)
        offline_put(n->o.offline, t->volume->pod->uid, key, str_of(t->text));
    struct jwt jwt;
    int64_t issued_ms = loop_realtime_ns(n->loop) / 1000000;
    if (jwt_parse(&a, json_path_str(tree, "status.token"), &jwt, NULL) == 0)
        issued_ms = json_path_i64(jwt.payload, "iat", issued_ms / 1000) * 1000;
    int64_t life_ms = time_text_ms(json_path_str(tree, "status.expirationTimestamp"), 0) - issued_ms;
    if (life_ms <= 0 || life_ms > t->seconds * 1000)
        life_ms = t->seconds * 1000;
    renew_in(t, issued_ms, renew_after_ms(life_ms));
    t->retry_ms = RETRY_FIRST_MS;
    node_text_set(&t->failure, NULL);
    volumes_changed(t->volume->pod);
}

static void ask(void *ctx)
{
    struct token *t = ctx;
    struct pod *p = t->volume->pod;
    struct arena a CLEANUP_ARENA = {0};
    struct buf text CLEANUP_BUF = {0};
    if (t->call)
        return;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    buf_init(&text, LIMIT_BODY_BYTES);
    struct json *o = json_new(&a, JSON_OBJECT), *spec, *bound;
    json_set_cstr(&a, o, "apiVersion", "authentication.k8s.io/v1");
    json_set_cstr(&a, o, "kind", "TokenRequest");
    spec = json_object_at(&a, o, "spec");
    json_array_at(&a, spec, "audiences");
    if (t->audience && t->audience[0])
        json_append(&a, json_get(spec, "audiences"), json_new_cstr(&a, t->audience));
    json_set_i64(&a, spec, "expirationSeconds", t->seconds);
    bound = json_object_at(&a, spec, "boundObjectRef");
    json_set_cstr(&a, bound, "kind", "Pod");
    json_set_cstr(&a, bound, "apiVersion", "v1");
    json_set_cstr(&a, bound, "name", p->name);
    json_set_cstr(&a, bound, "uid", p->uid);
    json_write(&text, o);
    struct client_request q = {
        .method = "POST", .body = buf_str(&text),
        .path = client_path(&a, NULL, "v1", p->namespace, "serviceaccounts", t->account, "token")};
    if (a.failed || text.failed || client_do(p->node->client, &q, answered, t, &t->call) < 0)
        failed(t, "cannot send a request to the API server");
}

static void check_due(void *ctx)
{
    struct token *t = ctx;
    struct loop *loop = t->volume->pod->node->loop;
    int64_t left_ms = t->due_ms - loop_now_ms(loop), wall_ms = loop_realtime_ns(loop) / 1000000;
    if (left_ms <= 0 || wall_ms < t->wall_from_ms || wall_ms >= t->wall_due_ms)
        ask(t);
    else
        loop_timer_set(loop, &t->timer, left_ms < CHECK_MS ? left_ms : CHECK_MS);
}

/* ---- a signing key is no longer trusted ---- */

static void renew_pod(struct pod *p)
{
    struct node *n = p->node;
    struct token *t;
    for (size_t i = 0; i < volumes_count(p); i++)
        LIST_EACH (t, &p->volumes->at[i].tokens, link) {
            if (t->call) /* its response may have the old key's signature */
                client_cancel(n->client, t->call);
            t->call = NULL;
            t->due_ms = 0;
            loop_timer_set(n->loop, &t->timer, t->text ? (int64_t)(str_hash(str_of(p->uid)) % SPREAD_MS) : 0);
        }
}

static uint64_t annotation_hash(struct node *n, uint64_t otherwise)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct object *self = cache_get(n->self, "", n->o.node_name);
    const struct str value = token_annotation_of(self ? object_json(self, &a) : NULL);
    return value.n ? str_hash(value) : otherwise;
}

static void node_changed(void *ctx, struct object *old, struct object *new)
{
    struct node *n = ctx;
    struct map_iter it;
    void *pod;
    const uint64_t hash = annotation_hash(n, n->volumes->token_annotation);
    (void)old, (void)new;
    if (hash == n->volumes->token_annotation)
        return;
    n->volumes->token_annotation = hash;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &pod);)
        renew_pod(pod);
}

static int listen_to_node(struct node *n)
{
    static const struct cache_handlers handlers = {.changed = node_changed};
    if (n->volumes->token_listener)
        return 0;
    n->volumes->token_annotation = annotation_hash(n, 0);
    return cache_listen(n->self, &handlers, n, &n->volumes->token_listener);
}

/* ---- the token that an earlier kubelet left ---- */

static void reviewed(void *ctx, const struct client_reply *r)
{
    struct token *t = ctx;
    struct arena a CLEANUP_ARENA = {0};
    struct json *tree = NULL;
    t->call = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (r->rc < 0 || json_parse(&a, r->body, NULL, &tree, NULL) < 0 || !json_path_bool(tree, "status.authenticated", false))
        ask(t);
}

/* Its signing key may have been revoked while no kubelet ran. */
static void review(struct token *t, struct arena *a)
{
    struct buf text CLEANUP_BUF;
    struct json *o = json_new(a, JSON_OBJECT), *spec = json_object_at(a, o, "spec");
    buf_init(&text, LIMIT_BODY_BYTES);
    json_set_cstr(a, o, "apiVersion", "authentication.k8s.io/v1");
    json_set_cstr(a, o, "kind", "TokenReview");
    json_set_cstr(a, spec, "token", t->text);
    if (t->audience[0])
        json_append(a, json_array_at(a, spec, "audiences"), json_new_cstr(a, t->audience));
    json_write(&text, o);
    struct client_request q = {.method = "POST", .path = "/apis/authentication.k8s.io/v1/tokenreviews", .body = buf_str(&text)};
    if (a->failed || text.failed || client_do(t->volume->pod->node->client, &q, reviewed, t, &t->call) < 0)
        ask(t);
}

static bool adopt(struct token *t, int fd)
{
    struct pod *p = t->volume->pod;
    struct arena a CLEANUP_ARENA = {0};
    struct jwt jwt;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    char *text = arena_zalloc(&a, TOKEN_FILE_BYTES);
    if (!text || fd_read_at(fd, 0, text, TOKEN_FILE_BYTES - 1) <= 0 || jwt_parse(&a, str_of(text), &jwt, NULL) < 0)
        return false;
    int64_t now_s = loop_realtime_ns(p->node->loop) / 1000000000;
    int64_t issued_s = json_path_i64(jwt.payload, "iat", 0), expires_s = json_path_i64(jwt.payload, "exp", 0);
    if (issued_s <= 0 || issued_s > now_s || expires_s <= now_s)
        return false;
    int64_t life_s = expires_s - issued_s < t->seconds ? expires_s - issued_s : t->seconds;
    int64_t left_ms = renew_after_ms(life_s * 1000) - (now_s - issued_s) * 1000;
    const char *key = copy_key(t, &a);
    if (left_ms <= 0 || !key || !(t->text = mem_strdup(text)))
        return false;
    offline_put(p->node->o.offline, p->uid, key, str_of(text));
    renew_in(t, now_s * 1000, left_ms);
    /* The annotation may have changed while no kubelet ran. A review would not show that: the key
     * of a removed member is accepted for some more minutes. */
    if (p->node->volumes->token_annotation)
        ask(t);
    else
        review(t, &a);
    return true;
}

static void file_opened(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct token *t = ctx;
    struct pod *p = t->volume->pod;
    if (r->rc == 0 && !t->text && !t->call && adopt(t, s->out))
        volumes_changed(p);
    else
        ask(t);
    if (r->rc == 0)
        fd_close(s->out);
    pod_unref(p);
}

static void recall(struct token *t, const char *file)
{
    struct pod *p = t->volume->pod;
    struct runtime *rt = p->node->runtime;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *path = arena_printf(&a, "%s/%s/%s", p->uid, t->volume->name, file);
    if (!path) {
        ask(t);
        return;
    }
    pod_ref(p);
    rt->ops->volume_open(rt->self, path, file_opened, t);
}

/* ---- finding ---- */

struct token_key {
    uint64_t audience_hash;
    int64_t seconds;
};

static struct str key_of(const char *audience, int64_t seconds, struct token_key *room)
{
    *room = (struct token_key){str_hash(str_of(audience)), seconds};
    return str_make(room, sizeof *room);
}

static struct token *token_new(struct volume *v, const char *account, const char *audience, int64_t seconds,
                               const char *file)
{
    struct token *t = mem_zalloc(sizeof *t);
    if (!t)
        return NULL;
    t->volume = v;
    t->account = mem_strdup(account);
    t->audience = mem_strdup(audience);
    t->seconds = seconds;
    t->retry_ms = RETRY_FIRST_MS;
    list_push_back(&v->tokens, &t->link);
    loop_timer_init(&t->timer, check_due, t);
    if (!t->account || !t->audience ||
        map_set(&v->token_index, key_of(audience, seconds, &(struct token_key){0}), t, NULL) < 0) {
        token_free(t);
        return NULL;
    }
    if (node_is_offline(v->pod->node))
        restore_copy(t);
    if (v->recalled && !t->text && !v->plugin)
        recall(t, file);
    else
        ask(t);
    return t;
}

static struct token *token_find(const struct volume *v, const struct json *source)
{
    const char *audience = json_path_cstr(source, "audience");
    const int64_t seconds = json_path_i64(source, "expirationSeconds", DEFAULT_SECONDS);
    struct token *t = map_get(&v->token_index, key_of(audience, seconds, &(struct token_key){0}));
    return t && cstr_eq(t->audience, audience) ? t : NULL;
}

const char *token_expiration(const struct volume *v, const struct json *source)
{
    return token_find(v, source)->expiration;
}

int token_get(struct volume *v, const struct json *spec, const struct json *source, struct str *ret_token,
              struct err *err)
{
    const char *account = json_path_cstr(spec, "serviceAccountName");
    const char *audience = json_path_cstr(source, "audience");
    int64_t seconds = json_path_i64(source, "expirationSeconds", DEFAULT_SECONDS);
    struct token *found = token_find(v, source);
    if (!found && listen_to_node(v->pod->node) == 0)
        found = token_new(v, account[0] ? account : "default", audience, seconds, json_path_cstr(source, "path"));
    if (!found)
        return err_set(err, E_NOMEM, "out of memory");
    if (found->text) {
        *ret_token = str_of(found->text);
        return 0;
    }
    if (found->failure)
        return err_set(err, E_UNAVAILABLE, "failed to fetch token: %s", found->failure);
    return err_set(err, E_AGAIN, "the token is being fetched");
}
