/*
 * Work queue. An item is in one of: idle (kept only while it has failures or a delay), waiting
 * (in the ready list), out (being worked on), out and dirty (added again meanwhile). See queue.h.
 */
#include "kube/client/queue.h"

#include "lib/base/assert.h"
#include "lib/base/map.h"
#include "lib/base/mem.h"
#include "kube/client/queue_key.h"
#include "kube/client/queue_metrics.h"
#include "lib/loop/background.h"

enum { FIRST_DELAY_MS = 5, LONGEST_DELAY_MS = 1000 * 1000, KEYS_PER_TURN = 32 };

/* The items of one namespace. */
struct group {
    struct list turn;  /* on queue.turns while it has ready items */
    struct list ready; /* the oldest first */
    size_t items, busy;
};

struct item {
    struct queue *queue;
    struct group *group;
    struct list ready; /* on group.ready or queue.out; else self-linked */
    int64_t since_ns;  /* when it was put there; real time, which also advances within a turn */
    struct loop_timer timer;
    int64_t timer_due_ms;
    unsigned failures;
    bool out, dirty;
    char key[];
};

struct queue {
    struct loop *loop;
    unsigned workers, busy;
    unsigned started; /* keys, since the last pause */
    void (*work)(void *ctx, const char *key);
    void *ctx;
    struct map items; /* key -> struct item */
    struct map groups; /* namespace -> struct group */
    struct list turns, out; /* the oldest first */
    size_t ready_count;
    uint64_t adds, retries;
    struct histogram waited, worked;
    struct loop_task task;
    struct loop_timer pause;
};

void queue_pause(struct queue *q, int64_t delay_ms)
{
    loop_timer_set(q->loop, &q->pause, delay_ms);
}

static void resume(void *ctx)
{
    struct queue *q = ctx;
    q->started = 0;
    loop_defer_background(q->loop, &q->task);
}

static struct group *next_group(const struct queue *q)
{
    struct group *g;
    if (q->busy >= q->workers + (q->workers > 1))
        return NULL;
    LIST_EACH(g, &q->turns, turn)
        if (q->busy < q->workers || !g->busy)
            return g;
    return NULL;
}

static void run(void *ctx)
{
    struct queue *q = ctx;
    struct group *g;
    while ((g = next_group(q)) && !loop_timer_armed(&q->pause)) {
        /* A new leader has a key for every object. Other queues must not wait for them all. */
        if (++q->started == KEYS_PER_TURN)
            queue_pause(q, 0);
        struct item *it = LIST_FIRST(&g->ready, struct item, ready);
        list_remove(&it->ready);
        list_remove(&g->turn);
        if (!list_empty(&g->ready))
            list_push_back(&q->turns, &g->turn);
        g->busy++;
        q->ready_count--;
        int64_t now_ns = loop_realtime_ns(q->loop);
        histogram_observe_ns(&q->waited, &queue_metric_specs[QUEUE_WAIT], now_ns - it->since_ns);
        it->since_ns = now_ns;
        list_push_back(&q->out, &it->ready);
        it->out = true;
        q->busy++;
        q->work(q->ctx, it->key);
        if (loop_should_yield(q->loop)) {
            loop_defer_background(q->loop, &q->task);
            return;
        }
    }
}

int queue_new(struct loop *l, unsigned workers, void (*work)(void *ctx, const char *key), void *ctx,
              struct queue **ret_queue)
{
    struct queue *q = mem_zalloc(sizeof *q);
    if (!q)
        return -E_NOMEM;
    q->loop = l;
    q->workers = workers;
    q->work = work;
    q->ctx = ctx;
    list_init(&q->turns);
    list_init(&q->out);
    loop_task_init(&q->task, run, q);
    loop_timer_init(&q->pause, resume, q);
    *ret_queue = q;
    return 0;
}

struct str queue_key_namespace(const char *key)
{
    const char *end = strrchr(key, '/'), *start = end;
    while (start && start > key && start[-1] != '/')
        start--;
    return end ? str_make(start, (size_t)(end - start)) : STR("");
}

static struct group *group_join(struct queue *q, const char *key)
{
    struct group *g = map_get(&q->groups, queue_key_namespace(key));
    if (!g) {
        g = mem_zalloc(sizeof *g);
        if (!g || map_set(&q->groups, queue_key_namespace(key), g, NULL) < 0) {
            mem_free(g);
            return NULL;
        }
        list_init(&g->turn);
        list_init(&g->ready);
    }
    g->items++;
    return g;
}

static void item_free(struct item *it)
{
    loop_timer_cancel(it->queue->loop, &it->timer);
    list_remove(&it->ready);
    if (it->group && --it->group->items == 0) {
        list_remove(&it->group->turn);
        mem_free(map_remove(&it->queue->groups, queue_key_namespace(it->key)));
    }
    mem_free(it);
}

static void item_free_value(void *it)
{
    item_free(it);
}

void queue_free(struct queue *q)
{
    if (!q)
        return;
    loop_task_cancel(&q->task);
    loop_timer_cancel(q->loop, &q->pause);
    map_done(&q->items, item_free_value);
    map_done(&q->groups, NULL);
    mem_free(q);
}

static void make_ready(struct item *it)
{
    struct queue *q = it->queue;
    if (it->out) {
        it->dirty = true;
    } else if (list_empty(&it->ready)) {
        if (list_empty(&it->group->ready))
            list_push_back(&q->turns, &it->group->turn);
        list_push_back(&it->group->ready, &it->ready);
        q->ready_count++;
        q->adds++;
        it->since_ns = loop_realtime_ns(q->loop);
        loop_defer_background(q->loop, &q->task);
    }
}

static void on_delay(void *ctx)
{
    make_ready(ctx);
}

static struct item *item_of(struct queue *q, const char *key)
{
    struct str k = str_of(key);
    struct item *it = map_get(&q->items, k);
    if (it)
        return it;
    it = mem_zalloc(sizeof *it + k.n + 1);
    if (!it)
        return NULL;
    it->queue = q;
    list_init(&it->ready);
    loop_timer_init(&it->timer, on_delay, it);
    memcpy(it->key, key, k.n);
    it->group = group_join(q, key);
    if (!it->group || map_set(&q->items, k, it, NULL) < 0) {
        item_free(it);
        return NULL;
    }
    return it;
}

void queue_add(struct queue *q, const char *key)
{
    struct item *it = item_of(q, key);
    if (it)
        make_ready(it);
}

static void delay(struct item *it, int64_t delay_ms)
{
    int64_t due = loop_now_ms(it->queue->loop) + delay_ms;
    if (loop_timer_armed(&it->timer) && it->timer_due_ms <= due)
        return; /* it comes sooner anyway */
    it->timer_due_ms = due;
    loop_timer_set(it->queue->loop, &it->timer, delay_ms);
}

void queue_add_after(struct queue *q, const char *key, int64_t delay_ms)
{
    struct item *it = item_of(q, key);
    if (!it)
        return;
    if (delay_ms <= 0)
        make_ready(it);
    else
        delay(it, delay_ms);
}

void queue_done(struct queue *q, const char *key, int rc)
{
    struct item *it = map_get(&q->items, str_of(key));
    if (!it || !it->out)
        return;
    it->out = false;
    list_remove(&it->ready);
    histogram_observe_ns(&q->worked, &queue_metric_specs[QUEUE_WORK], loop_realtime_ns(q->loop) - it->since_ns);
    ASSERT(q->busy > 0);
    q->busy--;
    it->group->busy--;
    if (rc < 0) {
        int64_t wait = it->failures < 18 ? (int64_t)FIRST_DELAY_MS << it->failures : LONGEST_DELAY_MS;
        it->failures++;
        q->retries++;
        delay(it, wait < LONGEST_DELAY_MS ? wait : LONGEST_DELAY_MS);
    } else {
        it->failures = 0;
    }
    if (it->dirty) {
        it->dirty = false;
        make_ready(it);
    } else if (rc == 0 && !loop_timer_armed(&it->timer)) {
        map_remove(&q->items, str_of(it->key));
        item_free(it);
    }
    if (!list_empty(&q->turns))
        loop_defer_background(q->loop, &q->task);
}

size_t queue_len(const struct queue *q)
{
    return q->ready_count;
}

/* ---- metrics ---- */

static const char *const by_name[] = {"name", NULL};
static const double seconds[] = {1e-8, 1e-7, 1e-6, 1e-5, 1e-4, 1e-3, 0.01, 0.1, 1, 10, 0};

const struct metric_spec queue_metric_specs[QUEUE_METRICS] = {
    [QUEUE_DEPTH] = {"workqueue_depth", "Number of keys that wait in the queue.", METRIC_GAUGE, by_name, NULL},
    [QUEUE_ADDS] = {"workqueue_adds_total", "Number of keys that were queued.", METRIC_COUNTER, by_name, NULL},
    [QUEUE_RETRIES] = {"workqueue_retries_total", "Number of retries after a failure.", METRIC_COUNTER, by_name, NULL},
    [QUEUE_WAIT] = {"workqueue_queue_duration_seconds", "Time that a key waited in the queue.", METRIC_HISTOGRAM,
                    by_name, seconds},
    [QUEUE_WORK] = {"workqueue_work_duration_seconds", "Time to process a key, including its writes.",
                    METRIC_HISTOGRAM, by_name, seconds},
    [QUEUE_UNFINISHED] = {"workqueue_unfinished_work_seconds", "Total time spent on keys that are still in progress.",
                          METRIC_GAUGE, by_name, NULL},
    [QUEUE_LONGEST] = {"workqueue_longest_running_processor_seconds", "Time spent on the oldest key in progress.",
                       METRIC_GAUGE, by_name, NULL},
};

static double unfinished_s(const struct queue *q, bool only_oldest)
{
    const struct item *it;
    int64_t now_ns = loop_realtime_ns(q->loop);
    double sum = 0;
    LIST_EACH(it, &q->out, ready) {
        sum += now_ns > it->since_ns ? (double)(now_ns - it->since_ns) / 1e9 : 0;
        if (only_oldest)
            break;
    }
    return sum;
}

void queue_write_metric(const struct queue *q, const char *name, enum queue_metric which, struct buf *out)
{
    const struct metric_spec *spec = &queue_metric_specs[which];
    const struct str label = str_of(name);
    const uint64_t counts[] = {[QUEUE_DEPTH] = q->ready_count, [QUEUE_ADDS] = q->adds, [QUEUE_RETRIES] = q->retries};
    if (which == QUEUE_WAIT || which == QUEUE_WORK)
        metrics_write_histogram(out, spec, &label, which == QUEUE_WAIT ? &q->waited : &q->worked);
    else if (which == QUEUE_UNFINISHED || which == QUEUE_LONGEST)
        metrics_write_value(out, spec, &label, unfinished_s(q, which == QUEUE_LONGEST));
    else
        metrics_write_value(out, spec, &label, (double)counts[which]);
}
