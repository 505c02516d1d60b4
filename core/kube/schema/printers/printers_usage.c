/* The columns of Cost, NodeUsage and NamespaceUsage. */
#include "kube/schema/printers/printers_int.h"

#define COST_COLUMNS "Name|#Pods|CPU|Memory|GPU|Storage|Shared|Idle|"
#define UNKNOWN      "<unknown>"

static void put_percent(struct printers_row *row, const struct json *part, const struct json *whole)
{
    if (json_i64(whole, 0) > 0)
        printers_putf(row, "%.1f%%", 100 * (double)json_i64(part, 0) / (double)json_i64(whole, 0));
    else
        printers_put(row, UNKNOWN);
}

static void cost_cells(struct printers_row *row, const struct json *o)
{
    static const char *const parts[] = {"cpu",    "memory", "gpu",  "storage",
                                        "shared", "idle",   "total"};
    const struct json *window = json_get(o, "window");
    printers_put_name(row, o);
    printers_put_int(row, json_path_i64(o, "pods", 0));
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        printers_put(row, json_path_cstr(json_get(o, window ? "accumulated" : "hourly"), parts[i]));
    if (window)
        put_percent(row, json_get(window, "measuredSeconds"), json_get(window, "seconds"));
    else
        printers_put(row, json_path_cstr(o, "monthly"));
}

struct json *printers_cost_window_columns(struct arena *a)
{
    return printers_columns_of(a, COST_COLUMNS "Total|Measured");
}

static void put_amount(struct printers_row *row, const struct json *amount, int shift,
                       const char *unit)
{
    if (amount)
        printers_putf(row, "%lld%s", (long long)json_i64(amount, 0) >> shift, unit);
    else
        printers_put(row, UNKNOWN);
}

static void put_usage(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    put_amount(row, json_path(o, "current.pods"), 0, "");
    put_amount(row, json_path(o, "current.cpuMillicores"), 0, "m");
    put_amount(row, json_path(o, "current.memoryBytes"), 20, "Mi");
}

static void node_cells(struct printers_row *row, const struct json *o)
{
    put_usage(row, o);
    put_amount(row, json_path(o, "current.diskBytes"), 20, "Mi");
    put_percent(row, json_path(o, "current.diskBytes"), json_path(o, "current.diskCapacityBytes"));
    printers_put_since(row, json_get(o, "timestamp"), UNKNOWN);
}

static void namespace_cells(struct printers_row *row, const struct json *o)
{
    put_usage(row, o);
    printers_put_int(row, json_count(json_get(o, "volumes")));
    printers_put_since(row, json_get(o, "timestamp"), UNKNOWN);
}

const struct printers_kind printers_usage[] = {
    {"machine.keelson.dev", "costs", COST_COLUMNS "Hourly|Monthly", cost_cells},
    {"machine.keelson.dev", "nodeusages", "Name|Pods|CPU|Memory|Disk|Disk%|Sampled", node_cells},
    {"machine.keelson.dev", "namespaceusages", "Name|Pods|CPU|Memory|#Volumes|Sampled",
     namespace_cells},
    {0},
};
