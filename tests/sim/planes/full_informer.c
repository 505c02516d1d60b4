/*
 * An informer lists the large Secrets as protobuf, whole or in pages, and watches them. It resumes
 * at any plane. After each list and event it must have what the store had at that revision.
 */
#include "full.h"

#include "base/str_buffer.h"
#include "codec/protowire.h"

/* Field numbers of Kubernetes' messages. */
enum { UNKNOWN_RAW = 2, METADATA = 1, LIST_ITEMS = 2, LIST_REVISION = 2, LIST_CONTINUE = 3 };
enum { META_NAME = 1, META_REVISION = 6, META_LABELS = 11, SECRET_DATA = 2, MAP_VALUE = 2 };
enum { EVENT_TYPE = 1, EVENT_OBJECT = 2, EXTENSION_RAW = 1, FRAME_HEAD_BYTES = 4 };

static struct str field(struct str message, uint32_t number)
{
    for (struct protowire_field f; protowire_next(&message, &f) > 0;)
        if (f.number == number && f.wire == PROTOWIRE_BYTES)
            return f.bytes;
    return STR("");
}

static struct str unwrap(struct str envelope)
{
    const struct str magic = STR("k8s\0");
    if (!str_starts(envelope, magic))
        return STR("");
    return field(str_make(envelope.p + magic.n, envelope.n - magic.n), UNKNOWN_RAW);
}

static int64_t number_of(const struct informer *informer, struct str text)
{
    int64_t number = 0;
    if (str_to_i64(text, &number))
        fail(informer->session.world, "an informer received malformed protobuf");
    return number;
}

static bool note_revision(void *ctx, struct store_value *v)
{
    const struct str key = store_value_key(v);
    if (str_starts(key, STR(SECRET_KEYS "large")))
        ((int64_t *)ctx)[key.p[key.n - 1] - '0'] = v->mod_revision;
    return true;
}

/* False also if the store no longer has the revision. */
static bool differs(const struct informer *informer, struct store *store, int64_t revision)
{
    int64_t stored[SECRETS] = {0};
    struct store_snapshot *snap;
    if (store_snapshot_take_at(store, STR(SECRET_KEYS), revision, &snap))
        return false;
    store_snapshot_range(snap, STR(SECRET_KEYS), STR(SECRET_KEYS "~"), note_revision, stored);
    store_snapshot_release(snap);
    return memcmp(stored, informer->revisions, sizeof stored) != 0;
}

static void advance_to(struct informer *informer, int64_t revision)
{
    const struct plane *p = informer->session.plane;
    if (revision < informer->revision)
        fail(p->world, "plane %d takes an informer back from revision %lld to %lld", p->number,
             (long long)informer->revision, (long long)revision);
    if (differs(informer, p->store, revision))
        fail(p->world, "an informer differs from plane %d at revision %lld", p->number,
             (long long)revision);
    informer->revision = revision;
}

static void take_secret(struct informer *informer, struct str type, struct str secret)
{
    struct world *w = informer->session.world;
    const struct str meta = field(secret, METADATA), name = field(meta, META_NAME);
    const int number = name.n ? name.p[name.n - 1] - '0' : -1;
    const int version = (int)number_of(informer, field(field(meta, META_LABELS), MAP_VALUE));
    const int64_t revision = number_of(informer, field(meta, META_REVISION));
    CLEANUP_ARENA struct arena a;
    arena_init(&a, FULL_BUFFER_BYTES);
    if (number < 0 || number >= SECRETS ||
        !str_eq(field(field(secret, SECRET_DATA), MAP_VALUE), large_content(&a, number, version))) {
        fail(w, "an informer received the corrupt Secret '" STR_FMT "'", STR_ARG(name));
        return;
    }
    const int64_t known = informer->revisions[number];
    if (str_is(type, "ADDED") != !known || revision <= known)
        fail(w, "large%d is " STR_FMT " at revision %lld, but the informer has %lld", number,
             STR_ARG(type), (long long)revision, (long long)known);
    informer->revisions[number] = str_is(type, "DELETED") ? 0 : revision;
}

static void take_page(struct informer *informer)
{
    struct str list = unwrap(buf_str(&informer->received));
    const struct str meta = field(list, METADATA);
    for (struct protowire_field f; protowire_next(&list, &f) > 0;)
        if (f.number == LIST_ITEMS)
            take_secret(informer, STR("ADDED"), f.bytes);
    STR_MUST_COPY(informer->next_page, sizeof informer->next_page, field(meta, LIST_CONTINUE));
    if (informer->next_page[0])
        return;
    informer->synced = true;
    informer->session.world->full->lists++;
    advance_to(informer, number_of(informer, field(meta, LIST_REVISION)));
}

static void take_event(struct informer *informer, struct str event)
{
    const struct str type = field(event, EVENT_TYPE);
    const struct str object = unwrap(field(field(event, EVENT_OBJECT), EXTENSION_RAW));
    if (str_is(type, "ERROR")) {
        informer->status = 410;
        return;
    }
    if (!str_is(type, "BOOKMARK")) {
        take_secret(informer, type, object);
        informer->session.world->full->events++;
    }
    advance_to(informer, number_of(informer, field(field(object, METADATA), META_REVISION)));
}

static void on_head(void *ctx, int status)
{
    ((struct informer *)ctx)->status = status;
}

static void on_data(void *ctx, struct str bytes)
{
    struct informer *informer = ctx;
    struct buf *b = &informer->received;
    buf_append_str(b, bytes);
    while (informer->synced && informer->status == 200 && buf_len(b) >= FRAME_HEAD_BYTES) {
        size_t size = 0;
        for (int i = 0; i < FRAME_HEAD_BYTES; i++)
            size = size << 8 | (uint8_t)buf_str(b).p[i];
        if (buf_len(b) < FRAME_HEAD_BYTES + size)
            return;
        take_event(informer, str_make(buf_str(b).p + FRAME_HEAD_BYTES, size));
        buf_consume(b, FRAME_HEAD_BYTES + size);
    }
}

static void relist(struct informer *informer)
{
    informer->synced = false;
    informer->next_page[0] = 0;
}

static void on_end(void *ctx, int rc, const char *message)
{
    struct informer *informer = ctx;
    trace(informer->session.world, "informer: %s at plane %d: %d %s",
          informer->synced ? "watch" : "list", informer->session.plane->number, informer->status,
          message);
    informer->call = NULL;
    if (informer->status == 410)
        relist(informer);
    else if (!rc && informer->status == 200 && !informer->synced)
        take_page(informer);
    buf_done(&informer->received);
}

/* Closing the session cancels the call. */
static void on_broken(void *ctx, bool called)
{
    struct informer *informer = ctx;
    (void)called;
    if (informer->call)
        buf_done(&informer->received);
    informer->call = NULL;
}

void informer_init(struct informer *informer, struct world *w)
{
    *informer = (struct informer){.session = {.world = w, .broken = on_broken, .ctx = informer}};
}

static void list_or_watch(struct informer *informer)
{
    static const struct client_handlers handlers = {
        .head = on_head, .data = on_data, .end = on_end};
    struct session *s = &informer->session;
    char path[2 * PATH];
    if (informer->synced)
        STR_MUST_FORMAT(path, sizeof path,
                        SECRETS_API "?watch=1&allowWatchBookmarks=true&resourceVersion=%lld",
                        (long long)informer->revision);
    else
        STR_MUST_FORMAT(path, sizeof path, SECRETS_API "?limit=%d&continue=%s", (int)sim_below(3),
                        informer->next_page);
    if (!informer->synced && !informer->next_page[0])
        memset(informer->revisions, 0, sizeof informer->revisions);
    const struct client_request request = {.method = "GET",
                                           .path = path,
                                           .accept = "application/vnd.kubernetes.protobuf",
                                           .timeout_ms = informer->synced ? -1 : 0};
    informer->status = 0;
    buf_init(&informer->received, FULL_BUFFER_BYTES);
    if (s->client.ops->send(s->client.self, &request, &handlers, informer, &informer->call))
        fail(s->world, "plane %d takes no request: GET %s", s->plane->number, path);
    s->plane->wake_ns = sim.now_ns;
}

void informer_act(struct informer *informer)
{
    struct world *w = informer->session.world;
    if (!w->full->ending && sim_chance(8)) {
        session_close(&informer->session);
        if (sim_chance(2))
            relist(informer);
    } else if (!informer->call && full_connect(&informer->session)) {
        list_or_watch(informer);
    }
}

const char *informer_check_end(const struct informer *informer)
{
    struct store *store = leading(informer->session.world)->store;
    return informer->synced && !differs(informer, store, store_revision(store))
               ? NULL
               : "an informer has not converged to the store";
}
