/* See metrics.h. */
#include "lib/base/metrics.h"

#include "lib/base/assert.h"
#include "lib/base/map.h"
#include "lib/base/mem.h"

enum { KEY_BYTES = 2048, MAX_LABELS = 10 }; /* several of the longest names of objects */

struct series {
    struct list link;
    const char *values; /* each terminated; behind the struct */
    double value;
    struct histogram histogram[]; /* one, if it is a histogram */
};

struct metric {
    struct list link, series;
    const struct metric_spec *spec;
    struct map by_values;
};

struct metrics {
    struct list all, collectors;
};

int metrics_new(struct metrics **ret)
{
    struct metrics *m = mem_zalloc(sizeof *m);
    if (!m)
        return -E_NOMEM;
    list_init(&m->all);
    list_init(&m->collectors);
    *ret = m;
    return 0;
}

void metric_clear(struct metric *m)
{
    if (!m)
        return;
    map_done(&m->by_values, mem_free);
    map_init(&m->by_values);
    list_init(&m->series);
}

void metrics_free(struct metrics *m)
{
    if (!m)
        return;
    while (!list_empty(&m->collectors))
        list_remove(m->collectors.next);
    for (struct metric *one; (one = LIST_FIRST(&m->all, struct metric, link));) {
        list_remove(&one->link);
        metric_clear(one);
        mem_free(one);
    }
    mem_free(m);
}

struct metric *metrics_add(struct metrics *m, const struct metric_spec *spec)
{
    struct metric *one = m ? mem_zalloc(sizeof *one) : NULL;
    if (!one)
        return NULL;
    one->spec = spec;
    list_init(&one->series);
    list_push_back(&m->all, &one->link);
    return one;
}

void metrics_add_collector(struct metrics *m, struct metrics_collector *collector)
{
    list_init(&collector->link);
    if (m)
        list_push_back(&m->collectors, &collector->link);
}

/* ---- histograms ---- */

void histogram_observe(struct histogram *h, const struct metric_spec *spec, double value)
{
    size_t i = 0;
    while (spec->buckets[i] > 0 && value > spec->buckets[i])
        i++;
    ASSERT(i <= METRIC_BUCKETS);
    h->counts[i]++;
    h->sum += value;
}

void histogram_observe_ns(struct histogram *h, const struct metric_spec *spec, int64_t duration_ns)
{
    histogram_observe(h, spec, duration_ns > 0 ? (double)duration_ns / 1e9 : 0);
}

uint64_t histogram_count(const struct histogram *h)
{
    uint64_t count = 0;
    for (size_t i = 0; i <= METRIC_BUCKETS; i++)
        count += h->counts[i];
    return count;
}

/* ---- series ---- */

static size_t label_count(const struct metric_spec *spec)
{
    size_t count = 0;
    while (spec->labels && spec->labels[count])
        count++;
    return count;
}

static struct series *series_new(struct metric *m, struct str key)
{
    const size_t size =
        sizeof(struct series) + (m->spec->type == METRIC_HISTOGRAM ? sizeof(struct histogram) : 0);
    struct series *s = mem_zalloc(size + key.n);
    if (!s || map_set(&m->by_values, key, s, NULL) < 0) {
        mem_free(s);
        return NULL;
    }
    s->values = memcpy((char *)s + size, key.p, key.n);
    list_push_back(&m->series, &s->link);
    return s;
}

static struct series *series_of(struct metric *m, const struct str *values)
{
    NOT_ZEROED char key[KEY_BYTES];
    size_t n = 0;
    if (!m->spec->labels && !list_empty(&m->series))
        return LIST_FIRST(&m->series, struct series, link);
    key[0] = 0;
    for (size_t i = 0; m->spec->labels && m->spec->labels[i]; i++) {
        if (n + values[i].n + 1 > sizeof key)
            return NULL;
        if (values[i].n)
            memcpy(key + n, values[i].p, values[i].n);
        n += values[i].n;
        key[n++] = 0;
    }
    struct series *s = map_get(&m->by_values, str_make(key, n));
    return s ? s : series_new(m, str_make(key, n));
}

void metric_add(struct metric *m, const struct str *values, double by)
{
    struct series *s = m ? series_of(m, values) : NULL;
    if (s)
        s->value += by;
}

void metric_set(struct metric *m, const struct str *values, double value)
{
    struct series *s = m ? series_of(m, values) : NULL;
    if (s)
        s->value = value;
}

void metric_observe(struct metric *m, const struct str *values, double value)
{
    ASSERT(!m || m->spec->type == METRIC_HISTOGRAM);
    struct series *s = m ? series_of(m, values) : NULL;
    if (s)
        histogram_observe(s->histogram, m->spec, value);
}

/* ---- text ---- */

void metrics_escape(struct buf *out, struct str value)
{
    size_t plain = 0;
    for (size_t i = 0; i < value.n; i++) {
        const char c = value.p[i];
        if (c != '\\' && c != '"' && c != '\n')
            continue;
        buf_append(out, value.p + plain, i - plain);
        buf_putc(out, '\\');
        buf_putc(out, c == '\n' ? 'n' : c);
        plain = i + 1;
    }
    if (plain < value.n)
        buf_append(out, value.p + plain, value.n - plain);
}

static void put_number(struct buf *out, double v)
{
    if (v > -1e15 && v < 1e15 && v == (double)(int64_t)v)
        buf_put_i64(out, (int64_t)v);
    else
        buf_printf(out, "%.13g", v);
}

/* Leaves the brace open. Returns what must precede another label. */
static char put_name(struct buf *out, const struct metric_spec *spec, const char *suffix,
                     const struct str *values)
{
    char separator = '{';
    buf_puts(out, spec->name);
    buf_puts(out, suffix);
    for (size_t i = 0; spec->labels && spec->labels[i]; i++) {
        buf_putc(out, separator);
        buf_puts(out, spec->labels[i]);
        buf_puts(out, "=\"");
        metrics_escape(out, values[i]);
        buf_putc(out, '"');
        separator = ',';
    }
    return separator;
}

static void put_line(struct buf *out, const struct metric_spec *spec, const char *suffix,
                     const struct str *values, double value)
{
    buf_puts(out, put_name(out, spec, suffix, values) == ',' ? "} " : " ");
    put_number(out, value);
    buf_putc(out, '\n');
}

void metrics_write_head(struct buf *out, const struct metric_spec *spec)
{
    static const char *const types[] = {"counter", "gauge", "histogram"};
    buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", spec->name, spec->help, spec->name,
               types[spec->type]);
}

void metrics_write_value(struct buf *out, const struct metric_spec *spec, const struct str *values,
                         double value)
{
    put_line(out, spec, "", values, value);
}

void metrics_write_single(struct buf *out, const struct metric_spec *spec, double value)
{
    metrics_write_head(out, spec);
    put_line(out, spec, "", NULL, value);
}

void metrics_write_histogram(struct buf *out, const struct metric_spec *spec,
                             const struct str *values, const struct histogram *h)
{
    uint64_t count = 0;
    for (size_t i = 0; i == 0 || spec->buckets[i - 1] > 0; i++) {
        ASSERT(i <= METRIC_BUCKETS);
        count += h->counts[i];
        buf_putc(out, put_name(out, spec, "_bucket", values));
        buf_puts(out, "le=\"");
        if (spec->buckets[i] > 0)
            put_number(out, spec->buckets[i]);
        else
            buf_puts(out, "+Inf");
        buf_puts(out, "\"} ");
        buf_put_u64(out, count);
        buf_putc(out, '\n');
    }
    put_line(out, spec, "_sum", values, h->sum);
    put_line(out, spec, "_count", values, (double)count);
}

static void write_series(struct buf *out, const struct metric_spec *spec, const struct series *s)
{
    struct str values[MAX_LABELS];
    const char *at = s->values;
    const size_t count = label_count(spec);
    ASSERT(count <= MAX_LABELS);
    for (size_t i = 0; i < count; i++) {
        values[i] = str_of(at);
        at += values[i].n + 1;
    }
    if (spec->type == METRIC_HISTOGRAM)
        metrics_write_histogram(out, spec, values, s->histogram);
    else
        metrics_write_value(out, spec, values, s->value);
}

void metrics_write(const struct metrics *m, struct buf *out)
{
    const struct metric *one;
    const struct series *s;
    const struct metrics_collector *collector;
    LIST_EACH (one, &m->all, link) {
        if (!list_empty(&one->series))
            metrics_write_head(out, one->spec);
        LIST_EACH (s, &one->series, link) {
            write_series(out, one->spec, s);
        }
    }
    LIST_EACH (collector, &m->collectors, link) {
        collector->write(collector->ctx, out);
    }
}
