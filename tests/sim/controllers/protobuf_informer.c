/* See protobuf_informer.h. */
#include "tests/sim/controllers/protobuf_informer.h"

#include "lib/codec/protowire.h"
#include "tests/sim/controllers/admission.h"
#include "tests/sim/controllers/large_objects.h"
#include "tests/sim/controllers/requests.h"

/* Field numbers of Kubernetes' messages. */
enum { UNKNOWN_RAW = 2, METADATA = 1, LIST_ITEMS = 2, LIST_REVISION = 2, LIST_CONTINUE = 3 };
enum { META_NAME = 1, META_REVISION = 6, META_LABELS = 11, SECRET_DATA = 2, MAP_VALUE = 2 };
enum { EVENT_TYPE = 1, EVENT_OBJECT = 2, EXTENSION_RAW = 1, FRAME_HEAD_BYTES = 4 };

static struct {
    struct task *task;
    bool listed, stopping;
    int64_t revision, revisions[SECRETS]; /* 0: there is no such Secret */
} informer;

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

static int64_t number_of(struct str text)
{
    int64_t number;
    if (str_to_i64(text, &number) < 0)
        sim_fail("an informer has received malformed protobuf");
    return number;
}

static struct response get(const char *query, const char *accept)
{
    const struct client_request r = {
        .method = "GET", .path = sim_text(SECRETS_API "?%s", query), .accept = accept};
    return world_send(owner_api(owner_server()), &r);
}

static struct response get_protobuf(const char *query)
{
    return get(query, "application/vnd.kubernetes.protobuf");
}

static struct response get_metadata(const char *query)
{
    return get(query, "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1");
}

static bool matches(const struct json *list)
{
    int64_t revisions[SECRETS] = {0};
    JSON_EACH (secret, json_get(list, "items"))
        revisions[name_of(secret)[strlen("large")] - '0'] = revision_of(secret);
    return memcmp(revisions, informer.revisions, sizeof revisions) == 0;
}

static void advance_to(int64_t revision)
{
    if (revision < informer.revision)
        sim_fail("an informer went back from revision %lld to %lld", (long long)informer.revision,
                 (long long)revision);
    informer.revision = revision;
    const struct response r = get_metadata(
        sim_text("resourceVersionMatch=Exact&resourceVersion=%lld", (long long)revision));
    if (r.status == 200 && !matches(r.body))
        sim_fail("an informer differs from the cluster at revision %lld", (long long)revision);
}

static void take_secret(struct str type, struct str secret)
{
    const struct str meta = field(secret, METADATA), name = field(meta, META_NAME);
    const int number = name.n ? name.p[name.n - 1] - '0' : -1;
    const int version = (int)number_of(field(field(meta, META_LABELS), MAP_VALUE));
    const int64_t revision = number_of(field(meta, META_REVISION));
    if (number < 0 || number >= SECRETS ||
        !str_eq(field(field(secret, SECRET_DATA), MAP_VALUE),
                large_objects_content(number, version)))
        sim_fail("an informer has received the corrupt Secret '" STR_FMT "'", STR_ARG(name));
    const int64_t known = informer.revisions[number];
    if (str_is(type, "ADDED") != !known || revision <= known)
        sim_fail("large%d is " STR_FMT " at revision %lld, but the informer has %lld", number,
                 STR_ARG(type), (long long)revision, (long long)known);
    informer.revisions[number] = str_is(type, "DELETED") ? 0 : revision;
}

static void list(void)
{
    const int limit = (int)sim_below(3);
    struct str meta = STR("");
    memset(informer.revisions, 0, sizeof informer.revisions);
    do {
        task_sleep((int64_t)sim_below(2 * SECOND));
        const struct str token = field(meta, LIST_CONTINUE);
        const struct response r =
            get_protobuf(sim_text("limit=%d&continue=" STR_FMT, limit, STR_ARG(token)));
        if (r.status != 200)
            return;
        struct str page = unwrap(r.text);
        meta = field(page, METADATA);
        for (struct protowire_field f; protowire_next(&page, &f) > 0;)
            if (f.number == LIST_ITEMS)
                take_secret(STR("ADDED"), f.bytes);
    } while (field(meta, LIST_CONTINUE).n);
    informer.listed = true;
    advance_to(number_of(field(meta, LIST_REVISION)));
}

static struct str next_frame(struct str *rest)
{
    size_t size = 0;
    for (size_t i = 0; i < FRAME_HEAD_BYTES && i < rest->n; i++)
        size = size << 8 | (uint8_t)rest->p[i];
    if (rest->n < FRAME_HEAD_BYTES + size)
        sim_fail("a watch has ended within an event");
    const struct str frame = str_make(rest->p + FRAME_HEAD_BYTES, size);
    *rest = str_make(frame.p + size, rest->n - FRAME_HEAD_BYTES - size);
    return frame;
}

static void watch(void)
{
    const struct response r = get_protobuf(
        sim_text("watch=1&allowWatchBookmarks=true&timeoutSeconds=3&resourceVersion=%lld",
                 (long long)informer.revision));
    informer.listed = r.status != 410;
    for (struct str rest = r.text; r.status == 200 && rest.n;) {
        const struct str event = next_frame(&rest), type = field(event, EVENT_TYPE);
        const struct str object = unwrap(field(field(event, EVENT_OBJECT), EXTENSION_RAW));
        if (str_is(type, "ERROR")) {
            informer.listed = false;
            return;
        }
        if (!str_is(type, "BOOKMARK"))
            take_secret(type, object);
        advance_to(number_of(field(field(object, METADATA), META_REVISION)));
    }
}

static void follow(void *ctx)
{
    (void)ctx;
    for (; !informer.stopping; task_sleep(300 * MS)) {
        informer.listed &= !sim_chance(3);
        (informer.listed ? watch : list)();
    }
}

void protobuf_informer_start(void)
{
    informer.task = task_start(follow, NULL);
}

static const char *catch_up(void)
{
    (informer.listed ? watch : list)();
    const struct response r = get_metadata("");
    return informer.listed && r.status == 200 && matches(r.body) ? NULL
                                                                 : "an informer has not caught up";
}

void protobuf_informer_stop(void)
{
    informer.stopping = true;
    task_join(informer.task);
    UNTIL(catch_up());
}
