/* See large_objects.h. */
#include "tests/sim/controllers/large_objects.h"

#include <stdlib.h>

#include "lib/base/limits.h"
#include "tests/sim/controllers/admission.h"
#include "tests/sim/controllers/requests.h"

enum { OBJECTS = SECRETS + CRDS, VERSIONS = 63, FIELD_BYTES = 96, MAX_PAUSE_S = 10 };

static struct writer {
    int number;
    const char *path;
    struct task *task;
    int applies, acknowledged; /* a version from 1 to VERSIONS; 0: deleted */
    uint64_t uncertain;        /* a bit for each version whose write had an unknown outcome */
    int64_t revision;
} writers[OBJECTS];

static bool writing;
static unsigned writes;

struct str large_objects_content(int number, int version)
{
    static const size_t secret_kb[SECRETS] = {50, 70, 200, 700};
    const size_t size = number < SECRETS ? secret_kb[number] * 1000 + (size_t)version
                                         : (size_t)CRD_FIELDS * FIELD_BYTES;
    char *bytes = arena_alloc(&sim.arena, size);
    struct prng prng;
    prng_init(&prng, (uint64_t)version * OBJECTS + (uint64_t)number);
    prng_fill(&prng, bytes, size);
    return str_make(bytes, size);
}

/* The field `data`, which Secrets and Widgets both have. */
static struct json *data_of(int number, int version)
{
    struct arena *a = &sim.arena;
    const struct str content = large_objects_content(number, version);
    const size_t size = number < SECRETS ? content.n : FIELD_BYTES;
    struct json *data = json_new(a, JSON_OBJECT);
    for (size_t i = 0; i < content.n / size; i++) {
        char *text = arena_alloc(a, base64_encoded_size(size));
        base64_encode(text, content.p + i * size, size);
        json_set_cstr(a, data, sim_text("field%zu", i), text);
    }
    return data;
}

static void check_response(struct writer *w, struct response r)
{
    const int version = atoi(json_path_cstr(r.body, "metadata.labels.version"));
    if (r.status != 404 && (revision_of(r.body) < w->revision ||
                            !json_equal(json_get(r.body, "data"), data_of(w->number, version))))
        sim_fail("%s is corrupt or outdated: %d %s", w->path, r.status, r.message);
    if (version != w->acknowledged && !(w->uncertain >> version & 1))
        sim_fail("%s has version %d, but %d was acknowledged", w->path, version, w->acknowledged);
    w->revision = revision_of(r.body) ?: w->revision;
}

static const char *read_at(struct writer *w, int server)
{
    const struct response r = request_at(server, "GET", w->path, "");
    if (!response_is_final(r))
        return owner_failure(w->path, r);
    check_response(w, r);
    return NULL;
}

static void note_write(struct writer *w, struct response r, int version)
{
    if (!response_is_final(r)) {
        w->uncertain |= 1ull << version;
    } else if (r.status / 100 == 2) {
        w->acknowledged = version;
        writes++;
    } else if (version || r.status != 404) {
        sim_fail("%s: a valid request is rejected: %s", w->path, r.message);
    }
    if (response_is_final(r) && (version || r.status == 404))
        check_response(w, r);
}

/* With time for slow disks. */
static void apply(struct writer *w)
{
    const int n = w->number, version = 1 + w->applies++ % VERSIONS;
    CLEANUP_BUF struct buf body;
    buf_init(&body, LIMIT_BODY_BYTES);
    buf_printf(&body, "{\"apiVersion\":\"%s\",\"kind\":\"%s\",",
               n < SECRETS ? "v1" : sim_text("g%d.example.com/v1", n - SECRETS),
               n < SECRETS ? "Secret" : "Widget");
    buf_printf(&body, "\"metadata\":{\"name\":\"large%d\",\"labels\":{\"version\":\"%d\"}},", n,
               version);
    buf_puts(&body, "\"data\":");
    json_write(&body, data_of(n, version));
    buf_putc(&body, '}');
    const struct client_request apply = {.method = "PATCH",
                                         .path = sim_text("%s?fieldManager=writer", w->path),
                                         .content_type = "application/apply-patch+yaml",
                                         .body = buf_str(&body),
                                         .timeout_ms = 30 * 1000};
    note_write(w, world_send(owner_api(owner_server()), &apply), version);
}

static void keep_writing(void *ctx)
{
    struct writer *w = ctx;
    for (; writing; task_sleep((int64_t)sim_below(MAX_PAUSE_S * SECOND))) {
        if (sim_chance(2))
            apply(w);
        else if (sim_chance(4))
            note_write(w, request("DELETE", w->path, ""), 0);
        else
            read_at(w, owner_server());
    }
}

void large_objects_start(void)
{
    writing = true;
    for (int n = 0; n < OBJECTS; n++) {
        struct writer *w = &writers[n];
        w->number = n;
        w->path = n < SECRETS ? sim_text(SECRETS_API "/large%d", n)
                              : sim_text(WIDGETS_API("%d") "/large%d", n - SECRETS, n);
        apply(w);
        w->task = task_start(keep_writing, w);
    }
}

void large_objects_stop(void)
{
    writing = false;
    for (int n = 0; n < OBJECTS; n++)
        task_join(writers[n].task);
}

unsigned large_objects_writes(void)
{
    return writes;
}

const char *large_objects_converged(void)
{
    const char *reason = NULL;
    EACH_MEMBER (m)
        for (int n = 0; n < OBJECTS; n++)
            reason = reason ?: read_at(&writers[n], m->id);
    return reason;
}
