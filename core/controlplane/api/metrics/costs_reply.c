/* Parses a cost query and writes the response, as a list or as metrics. See costs.h. */
#include <stdlib.h>

#include "controlplane/api/metrics/costs.h"
#include "controlplane/api/metrics/handlers.h"
#include "controlplane/api/object.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "kube/schema/printers/printers.h"
#include "lib/codec/json_format.h"
#include "lib/codec/names.h"
#include "lib/codec/time.h"

enum { ROWS_A_TURN = 128, HOURS_A_MONTH = 730 };

static const struct {
    const char *name, *help;
} families[COST_FAMILIES] = {
    [COST_NODE_PRICE + COST_CPU] = {"node_cpu_hourly_cost", "Hourly cost of one CPU core."},
    [COST_NODE_PRICE + COST_MEMORY] = {"node_ram_hourly_cost", "Hourly cost of one GiB of memory."},
    [COST_NODE_PRICE + COST_GPU] = {"node_gpu_hourly_cost", "Hourly cost of one GPU."},
    [COST_ALLOCATION +
        COST_CPU] = {"container_cpu_allocation", "CPU cores charged to the container."},
    [COST_ALLOCATION + COST_MEMORY] = {"container_memory_allocation_bytes",
                                       "Memory charged to the container, in bytes."},
    [COST_ALLOCATION + COST_GPU] = {"container_gpu_allocation", "GPUs charged to the container."},
    [COST_NODE_TOTAL] = {"node_total_hourly_cost", "Total hourly cost of the node."},
    [COST_NODE_GPUS] = {"node_gpu_count", "Number of GPUs of the node."},
    [COST_VOLUME_PRICE] = {"pv_hourly_cost", "Hourly cost of one GiB of the volume."},
    [COST_VOLUME_ALLOCATION] = {"pod_pvc_allocation", "Bytes of a volume allocated to the pod."},
    [COST_ROW] = {"keelson_hourly_cost", "Costs by component, as in kubectl get costs."},
    [COST_UNMEASURED] =
        {"keelson_cost_unmeasured_nodes",
         "Number of nodes without usage metrics, whose pods are charged by requests only."},
};

static void write_samples(struct costs *c, const struct cost_row *row)
{
    struct object_scan *s = &c->object_scan;
    for (size_t i = 0; i < COST_TOTAL; i++) {
        buf_truncate(&s->labels, 0);
        object_scan_label(s, STR("by"), c->by_text);
        object_scan_label(s, STR("name"), row->name);
        object_scan_label(s, STR("part"), str_of(cost_part_names[i]));
        object_scan_sample(s, COST_ROW, row->of[i]);
    }
}

static void write_parts(struct buf *out, const char *member, const struct cost_row *row,
                        double hours)
{
    json_format(out, ",\"%s\":{", member);
    for (size_t i = 0; i < COST_PARTS; i++)
        json_format(out, "%s\"%s\":\"%.6f\"", i ? "," : "", cost_part_names[i], row->of[i] * hours);
    buf_putc(out, '}');
}

static void write_window(struct buf *out, const struct costs *c, const struct cost_row *row)
{
    const struct usage_window *w = &c->history.read.query.window;
    char start[TIME_TEXT], end[TIME_TEXT];
    time_format(w->start_s * 1000000, start);
    time_format(w->end_s * 1000000, end);
    write_parts(out, "accumulated", row, (double)c->sampled_minutes / 60);
    json_format(out, ",\"window\":{\"start\":\"%s\",\"end\":\"%s\"", start, end);
    buf_printf(out, ",\"seconds\":%lld,\"measuredSeconds\":%lld}",
               (long long)(w->end_s - w->start_s), (long long)c->sampled_minutes * USAGE_MINUTE_S);
}

static void write_item(struct costs *c, const struct cost_row *row)
{
    struct api_request *r = c->object_scan.request;
    struct buf stored CLEANUP_BUF;
    buf_init(&stored, LIMIT_REQUEST_ARENA);
    buf_puts(&stored, OBJECT_PREFIX "\"name\":");
    json_write_string(&stored, row->name);
    buf_printf(&stored, "},\"pods\":%lld", (long long)row->pods);
    write_parts(&stored, "hourly", row, 1);
    if (c->window.n)
        write_window(&stored, c, row);
    buf_printf(&stored, ",\"monthly\":\"%.2f\"}", row->of[COST_TOTAL] * HOURS_A_MONTH);
    if (c->written && r->accept.media != MEDIA_PROTOBUF)
        buf_putc(&c->list, ',');
    c->object_scan.failed |=
        stored.failed || form_list_item(r, &c->list, r->resource, buf_str(&stored), 0) < 0;
}

static void write_rows(struct object_scan *s)
{
    struct costs *c = (struct costs *)s;
    for (int n = 0; n < ROWS_A_TURN && c->written < c->view.rows.count; n++, c->written++)
        (c->as_metrics ? write_samples : write_item)(c, c->sorted[c->written]);
    if (c->written < c->view.rows.count)
        object_scan_then(s, write_rows);
    else if (c->as_metrics)
        object_scan_send(s, object_scan_end);
    else if (!s->failed)
        reply_made_list(s->request, &c->list);
}

static int by_cost_descending(const void *a, const void *b)
{
    const struct cost_row *x = *(struct cost_row *const *)a, *y = *(struct cost_row *const *)b;
    double more = y->of[COST_TOTAL] - x->of[COST_TOTAL];
    return more > 0 ? 1 : more < 0 ? -1 : str_cmp(x->name, y->name);
}

static void warn_unmeasured(struct costs *c)
{
    const char *first = NULL;
    unsigned count = 0;
    for (const struct cost_node *n = c->first_node; n; n = n->next)
        if (!n->measured) {
            first = n->name.p;
            count++;
        }
    buf_truncate(&c->object_scan.labels, 0);
    if (c->as_metrics)
        object_scan_sample(&c->object_scan, COST_UNMEASURED, count);
    else if (count)
        request_warn(c->object_scan.request,
                     "%u node(s) did not report pod usage, starting with %s: only requests are "
                     "charged there",
                     count, first);
}

static void reply(struct object_scan *s)
{
    struct costs *c = (struct costs *)s;
    struct api_request *r = s->request;
    struct map_iter it;
    struct str name;
    void *row;
    size_t count = 0;
    c->sorted = arena_alloc(&r->arena, (c->view.rows.count + 1) * sizeof(struct cost_row *));
    if (!c->sorted)
        return;
    for (map_iter_init(&c->view.rows, &it); map_iter_next(&c->view.rows, &it, &name, &row);)
        c->sorted[count++] = row;
    qsort(c->sorted, count, sizeof(struct cost_row *), by_cost_descending);
    warn_unmeasured(c);
    if (c->window.n && r->accept.form == FORM_TABLE)
        s->failed |= form_table_head(r, &c->list, printers_cost_window_columns(&s->scratch)) < 0;
    else if (!c->as_metrics && r->accept.media != MEDIA_PROTOBUF)
        s->failed |= form_list_head(r, &c->list, r->resource, 0, NULL, -1) < 0;
    object_scan_then(s, write_rows);
}

/* The rows hold means over the sampled time. */
static void take_history(struct object_scan *s, const struct usage_result *result)
{
    struct costs *c = (struct costs *)s;
    const double minutes = (double)result->sampled_minutes;
    c->sampled_minutes = result->sampled_minutes;
    for (const struct usage_row *sum = result->totals.first; sum && minutes > 0; sum = sum->next) {
        if (sum->of[USAGE_PODS] <= 0 && sum->of[USAGE_COST + COST_TOTAL] <= 0)
            continue;
        struct cost_row *row = costs_row(c, &c->view, usage_key_name(sum->key));
        row->pods = usage_mean(sum->of[USAGE_PODS], minutes);
        for (size_t i = 0; i < COST_PARTS; i++)
            row->of[i] = sum->of[USAGE_COST + i] / minutes;
    }
    if (!c->sampled_minutes)
        request_warn(s->request, "%s has no samples in this window", s->request->api->node_name);
    object_scan_then(s, reply);
}

static void read_history(struct costs *c)
{
    if (c->pods.term_count || (c->view.by != COST_BY_NAMESPACE && c->view.by != COST_BY_NODE)) {
        fail_bad_request(c->object_scan.request,
                         "a window needs by=namespace or by=node, and no label selector");
        return;
    }
    c->history = (struct usage_request){.scan = &c->object_scan, .take = take_history};
    c->history.read.query.scope = c->view.by == COST_BY_NODE ? USAGE_NODE : USAGE_NAMESPACE;
    usage_request_start(&c->history, c->window);
}

static bool read_by(struct costs *c, struct str text)
{
    static const char *const names[] = {[COST_BY_NAMESPACE] = "namespace",
                                        [COST_BY_WORKLOAD] = "workload",
                                        [COST_BY_NODE] = "node"};
    struct str word;
    c->label = c->by_text = text.n ? text : STR("namespace");
    for (c->view.by = 0; c->view.by < COST_BY_LABEL; c->view.by++)
        if (str_is(c->by_text, names[c->view.by]))
            return true;
    return str_split(&c->label, ':', &word) && str_is(word, "label") && c->label.p &&
           !names_qualified(c->label);
}

static bool read_fields(struct api_request *r, struct costs *c)
{
    struct selector_fields fields;
    struct err err = {0};
    struct str by = {0};
    if (selector_fields_parse(&r->arena, url_param(&r->url, "fieldSelector"), &fields, &err) < 0)
        return false;
    for (uint32_t i = 0; i < fields.count; i++) {
        const struct selector_field *f = &fields.terms[i];
        if (f->equal && str_is(f->field, "by") && !by.n)
            by = f->value;
        else if (f->equal && str_is(f->field, "window") && f->value.n && !c->window.n)
            c->window = f->value;
        else
            return false;
    }
    return read_by(c, by);
}

/* Nonzero: answered. */
static int read_query(struct api_request *r, struct costs *c)
{
    struct str pods = url_param(&r->url, "labelSelector");
    struct err err = {0};
    if (!(c->as_metrics ? read_by(c, url_param(&r->url, "by")) : read_fields(r, c)))
        return fail_bad_request(
            r, "costs can be grouped by=namespace, by=workload, by=node or by=label:KEY%s",
            c->as_metrics ? "" : ", and take a time like window=7d or window=START/END");
    if (pods.n && selector_parse(&r->arena, pods, &c->pods, &err) < 0)
        return fail_bad_request(r, "labelSelector: %s", err.text);
    return 0;
}

static void done(struct object_scan *s)
{
    struct costs *c = (struct costs *)s;
    costs_done(c);
    usage_request_done(&c->history);
    buf_done(&c->list);
}

void serve_costs(struct api_request *r)
{
    struct costs *c = (struct costs *)object_scan_new(r, sizeof *c);
    if (!c)
        return;
    c->object_scan.done = done;
    c->as_metrics = !r->resource;
    buf_init(&c->list, LIMIT_REQUEST_ARENA);
    for (size_t i = 0; i < COST_FAMILIES; i++)
        object_scan_family(&c->object_scan, i, families[i].name, families[i].help);
    c->prices = r->api->prices;
    c->allocated = reply;
    if (read_query(r, c) != 0)
        return;
    if (c->window.n)
        read_history(c);
    else
        costs_measure(c, costs_allocate);
}
