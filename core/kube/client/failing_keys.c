/* See failing_keys.h. */
#include "kube/client/failing_keys.h"

#include "kube/client/queue_key.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/loop/failure_reporter.h"

enum { GATHER_MS = 1000, CONFIRM_MS = 1000, MESSAGE_BYTES = 1024, ID_BYTES = 64 };
enum { LINE_CLUSTER, LINE_FIRST_NAMESPACE, LINE_REST = 1 + FAILING_NAMESPACES, LINES };

struct failing_key {
    struct list link; /* self-linked until it is reported */
    int64_t first_ms, last_ms;
    unsigned attempts;
    char resource[FAILING_RESOURCE_BYTES], error[FAILING_ERROR_BYTES];
    char key[];
};

struct line {
    const struct failing_key *named; /* NULL: the line is unused */
    size_t count;
};

static void report(const struct failing_keys *f, unsigned line, const struct failure_report *what)
{
    const struct failure_reporter *r = loop_failure_reporter(f->loop);
    char id[ID_BYTES];
    STR_MUST_FORMAT(id, sizeof id, "reconcile/%p/%u", (const void *)f, line);
    if (r->report)
        r->report(r->ctx, id, what);
}

static void report_line(const struct failing_keys *f, unsigned number, const struct line *line)
{
    const struct failing_key *k = line->named;
    char message[MESSAGE_BYTES], more[100] = "";
    if (!k) {
        report(f, number, NULL);
        return;
    }
    if (line->count > 1)
        STR_MUST_FORMAT(more, sizeof more, " and %zu more%s", line->count - 1,
                        number == LINE_REST ? " in further namespaces" : "");
    str_shorten_format(message, sizeof message, "the controller %s keeps failing on %s%s%s%s: %s",
                       f->controller, k->resource, k->resource[0] ? " " : "",
                       k->key + (k->key[0] == '/' && !strchr(k->key + 1, '/')), more, k->error);
    report(f, number,
           &(struct failure_report){message, k->resource, k->key, number != LINE_CLUSTER});
}

static struct line *line_of(struct line lines[LINES], const struct failing_key *k)
{
    const struct str namespace = queue_key_namespace(k->key);
    if (!namespace.n)
        return &lines[LINE_CLUSTER];
    struct line *line = &lines[LINE_FIRST_NAMESPACE];
    while (line != &lines[LINE_REST] && line->named &&
           !str_eq(namespace, queue_key_namespace(line->named->key)))
        line++;
    return line;
}

static void write_messages(void *ctx)
{
    struct failing_keys *f = ctx;
    struct line lines[LINES] = {0};
    const struct failing_key *k;
    LIST_EACH (k, &f->reported, link) {
        struct line *line = line_of(lines, k);
        if (line->count++ == 0)
            line->named = k;
        if (f->queue && (line->named == k || f->recovered))
            queue_add_after(f->queue, k->key, k->last_ms + FAILING_RETRY_MS - loop_now_ms(f->loop));
    }
    f->recovered = false;
    for (unsigned i = 0; i < LINES; i++)
        report_line(f, i, &lines[i]);
}

static void write_messages_soon(struct failing_keys *f)
{
    if (!loop_timer_armed(&f->timer))
        loop_timer_set(f->loop, &f->timer, GATHER_MS);
}

void failing_keys_init(struct failing_keys *f, struct loop *l, struct queue *q,
                       const char *controller)
{
    *f = (struct failing_keys){.loop = l, .queue = q, .controller = controller};
    list_init(&f->reported);
    loop_timer_init(&f->timer, write_messages, f);
}

void failing_keys_done(struct failing_keys *f)
{
    if (!f->loop)
        return;
    loop_timer_cancel(f->loop, &f->timer);
    map_done(&f->by_key, mem_free);
    for (unsigned i = 0; i < LINES; i++)
        report(f, i, NULL);
}

static struct failing_key *find_or_add(struct failing_keys *f, const char *key)
{
    const size_t size = strlen(key) + 1;
    struct failing_key *k = map_get(&f->by_key, str_of(key));
    if (k)
        return k;
    k = mem_zalloc(sizeof *k + size);
    if (!k || map_set(&f->by_key, str_of(key), k, NULL) < 0) {
        mem_free(k);
        return NULL;
    }
    list_init(&k->link);
    k->first_ms = loop_now_ms(f->loop);
    memcpy(k->key, key, size);
    return k;
}

void failing_keys_add(struct failing_keys *f, const char *key, const char *resource,
                      const char *error)
{
    struct failing_key *k = find_or_add(f, key);
    if (!k)
        return;
    k->last_ms = loop_now_ms(f->loop);
    k->attempts++;
    str_shorten(k->resource, sizeof k->resource, str_of(resource));
    str_shorten(k->error, sizeof k->error, str_of(error));
    const int64_t left_ms = k->first_ms + FAILING_MS - k->last_ms;
    if (left_ms > 0 || k->attempts < FAILING_ATTEMPTS) {
        if (f->queue) /* its backoff may be far longer already */
            queue_add_after(f->queue, key, left_ms > CONFIRM_MS ? left_ms : CONFIRM_MS);
        return;
    }
    if (list_empty(&k->link))
        list_push_back(&f->reported, &k->link);
    write_messages_soon(f);
}

void failing_keys_remove(struct failing_keys *f, const char *key)
{
    struct failing_key *k = f->by_key.count ? map_remove(&f->by_key, str_of(key)) : NULL;
    if (k && !list_empty(&k->link)) {
        list_remove(&k->link);
        f->recovered = true;
        write_messages_soon(f);
    }
    mem_free(k);
}
