/*
 * Large objects are applied, read and deleted. Every response, and in the end every store, must
 * have the whole content of the last acknowledged write, or of one with an unknown outcome.
 */
#include "full.h"

enum { VERSIONS = 63, FIELD_BYTES = 96 };

static struct json *parse(struct arena *a, const struct store_value *v)
{
    struct json *tree;
    return v && json_parse(a, store_value_text(v, a), NULL, &tree, NULL) == 0 ? tree : NULL;
}

static struct json *stored_object(struct store *s, struct arena *a, const char *prefix,
                                  const char *name)
{
    return parse(a, store_get(s, str_of(arena_printf(a, "%s%s", prefix, name))));
}

struct str large_content(struct arena *a, int number, int version)
{
    static const size_t secret_kb[SECRETS] = {50, 70, 200, 700};
    const size_t size = number < SECRETS ? secret_kb[number] * 1000 + (size_t)version
                                         : (size_t)CRD_FIELDS * FIELD_BYTES;
    uint64_t *words = arena_alloc(a, size + sizeof *words);
    struct prng prng;
    prng_init(&prng, (uint64_t)version * LARGE_OBJECTS + (uint64_t)number);
    for (size_t i = 0; i * sizeof *words < size; i++)
        words[i] = prng_next(&prng);
    return str_make(words, size);
}

/* The field "data", which Secrets and Widgets both have. */
static struct json *data_of(struct arena *a, int number, int version)
{
    const struct str content = large_content(a, number, version);
    const size_t size = number < SECRETS ? content.n : FIELD_BYTES;
    struct json *data = json_new(a, JSON_OBJECT);
    for (size_t i = 0; i < content.n / size; i++) {
        char *text = arena_alloc(a, base64_encoded_size(size));
        base64_encode(text, content.p + i * size, size);
        json_set_cstr(a, data, arena_printf(a, "field%zu", i), text);
    }
    return data;
}

/* object NULL: it does not exist. */
static void check_object(const struct writer *writer, const struct plane *p, struct arena *a,
                         const struct json *object)
{
    int64_t version = 0;
    if (object && (str_to_i64(json_path_str(object, "metadata.labels.version"), &version) ||
                   !json_equal(json_get(object, "data"), data_of(a, writer->number, (int)version))))
        fail(p->world, "plane %d: large%d is corrupt", p->number, writer->number);
    else if (version != writer->acknowledged && !(writer->uncertain >> version & 1))
        fail(p->world, "plane %d: large%d has version %d, but %d was acknowledged", p->number,
             writer->number, (int)version, writer->acknowledged);
}

static void check_response(struct writer *writer, const struct client_reply *r)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, FULL_BUFFER_BYTES);
    struct json *object = NULL;
    int64_t revision = writer->revision;
    if (!r->rc && (json_parse(&a, r->body, NULL, &object, NULL) ||
                   str_to_i64(json_path_str(object, "metadata.resourceVersion"), &revision) ||
                   revision < writer->revision))
        fail(writer->session.world, "large%d: a malformed or outdated response", writer->number);
    writer->revision = revision;
    check_object(writer, writer->session.plane, &a, object);
}

static void on_broken(void *ctx, bool called)
{
    struct writer *writer = ctx;
    if (called && writer->action != WRITER_READS)
        writer->uncertain |= 1ull << writer->sent;
}

static void on_response(void *ctx, const struct client_reply *r)
{
    static const char *const verbs[] = {
        [WRITER_APPLIES] = "apply", [WRITER_DELETES] = "delete", [WRITER_READS] = "read"};
    struct writer *writer = ctx;
    struct world *w = writer->session.world;
    trace(w, "large%d: %s at plane %d: %d %s", writer->number, verbs[writer->action],
          writer->session.plane->number, r->status, r->message);
    if (r->rc && (r->status != 404 || writer->action == WRITER_APPLIES)) {
        if (r->status / 100 == 4 && r->status != 409 && r->status != 429)
            fail(w, "large%d: a valid request is rejected: %s", writer->number, r->message);
        on_broken(writer, true);
        return;
    }
    if (!r->rc && writer->action != WRITER_READS) {
        writer->acknowledged = writer->sent;
        w->full->writes++;
    }
    if (r->rc || writer->action != WRITER_DELETES)
        check_response(writer, r);
}

void writer_init(struct writer *writer, struct world *w, int number)
{
    *writer = (struct writer){
        .session = {.world = w, .broken = on_broken, .done = on_response, .ctx = writer},
        .number = number};
}

static void apply(struct writer *writer, struct arena *a, const char *path)
{
    const int n = writer->number;
    CLEANUP_BUF struct buf body;
    buf_init(&body, FULL_BUFFER_BYTES);
    writer->action = WRITER_APPLIES;
    writer->sent = (int)(1 + writer->applies++ % VERSIONS);
    if (n < SECRETS)
        buf_puts(&body, "{\"apiVersion\":\"v1\",\"kind\":\"Secret\",");
    else
        buf_printf(&body, "{\"apiVersion\":\"g%d.example.com/v1\",\"kind\":\"Widget\",",
                   n - SECRETS);
    buf_printf(&body,
               "\"metadata\":{\"name\":\"large%d\",\"labels\":{\"version\":\"%d\"}},\"data\":", n,
               writer->sent);
    json_write(&body, data_of(a, n, writer->sent));
    buf_putc(&body, '}');
    session_call(&writer->session, "PATCH", arena_printf(a, "%s?fieldManager=writer", path),
                 "application/apply-patch+yaml", buf_cstr(&body));
}

void writer_act(struct writer *writer)
{
    const int n = writer->number;
    if (!full_connect(&writer->session))
        return;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, FULL_BUFFER_BYTES);
    const char *path = n < SECRETS ? arena_printf(&a, SECRETS_API "/large%d", n)
                                   : arena_printf(&a, WIDGETS_API("%d") "/large%d", n - SECRETS, n);
    if (!writer->revision || sim_chance(2)) {
        apply(writer, &a, path);
        return;
    }
    writer->action = sim_chance(4) ? WRITER_DELETES : WRITER_READS;
    writer->sent = 0;
    session_call(&writer->session, writer->action == WRITER_READS ? "GET" : "DELETE", path, NULL,
                 "");
}

const char *writer_check_end(struct writer *writer)
{
    struct world *w = writer->session.world;
    const int n = writer->number;
    if (writer->session.call)
        return "a request for a large object has no response";
    for (const struct plane *p = w->planes; p < w->planes + w->plane_count; p++) {
        CLEANUP_ARENA struct arena a;
        arena_init(&a, FULL_BUFFER_BYTES);
        const char *prefix = n < SECRETS
                                 ? SECRET_KEYS
                                 : arena_printf(&a, "/g%d.example.com/widgets/full/", n - SECRETS);
        check_object(writer, p, &a,
                     stored_object(p->store, &a, prefix, arena_printf(&a, "large%d", n)));
    }
    return NULL;
}
