/* The columns of `kubectl get nodemachines`. */
#include "kube/schema/printers/printers_int.h"

#include "kube/machine_api/machine_power.h"

static void put_text(struct printers_row *row, const struct json *status, const char *path)
{
    printers_put_or(row, json_path_cstr(status, path), "<none>");
}

static void put_choice(struct printers_row *row, const struct json *flag, const char *if_true,
                       const char *if_false)
{
    printers_put(row, !flag ? "<unknown>" : json_bool(flag, false) ? if_true : if_false);
}

static void put_memory(struct printers_row *row, int64_t bytes)
{
    if (bytes >= INT64_C(1) << 30)
        printers_putf(row, "%.1fGi", (double)bytes / (1 << 30));
    else
        printers_putf(row, "%lldMi", (long long)(bytes >> 20));
}

static void put_hottest(struct printers_row *row, const struct json *sensors)
{
    int64_t max = INT64_MIN;
    for (const struct json *s = json_first(sensors); s; s = s->next)
        if (json_path_i64(s, "celsius", 0) > max)
            max = json_path_i64(s, "celsius", 0);
    if (json_count(sensors))
        printers_putf(row, "%lldC", (long long)max);
    else
        printers_put(row, "<none>");
}

static void put_restarts(struct printers_row *row, const struct json *processes)
{
    int64_t sum = 0;
    for (const struct json *p = json_first(processes); p; p = p->next)
        sum += (uint32_t)json_path_i64(p, "restarts", 0);
    printers_put_int(row, sum);
}

static void put_power(struct printers_row *row, const struct json *machine)
{
    const char *phase = machine_power_phase(machine, row->now_ms);
    if (phase[0] && !cstr_eq(phase, "Completed"))
        printers_putf(row, "%s:%s", json_path_cstr(machine, "spec.power.action"), phase);
    else
        printers_put(row, "<none>");
}

static void put_last_error(struct printers_row *row, const struct json *processes)
{
    const struct json *last = NULL;
    for (const struct json *p = json_first(processes); p; p = p->next)
        if (str_cmp(json_path_str(p, "lastErrorTime"), json_path_str(last, "lastErrorTime")) > 0)
            last = p;
    if (last)
        printers_putf(row, "%s: %s", json_path_cstr(last, "name"),
                      json_path_cstr(last, "lastError"));
    else
        printers_put(row, "<none>");
}

void printers_node_machine_cells(struct printers_row *row, const struct json *machine)
{
    const struct json *status = json_get(machine, "status");
    printers_put_name(row, machine);
    put_text(row, status, "version");
    put_choice(row, json_get(status, "appliance"), "appliance", "host");
    printers_put_int(row, json_path_i64(status, "hardware.cpu.threads", 0));
    put_memory(row, json_path_i64(status, "hardware.memoryBytes", 0));
    put_choice(row, json_path(status, "clock.synchronized"), "Synced", "NotSynced");
    put_hottest(row, json_get(status, "temperatures"));
    put_restarts(row, json_get(status, "processes"));
    put_power(row, machine);
    printers_put_since(row, json_get(status, "bootTime"), "<unknown>");
    put_text(row, status, "hardware.product");
    put_text(row, status, "hardware.serial");
    put_text(row, status, "hardware.firmware.version");
    printers_put_joined(row, json_get(status, "disks"), "name", "<none>");
    printers_put_joined(row, json_get(status, "interfaces"), "name", "<none>");
    put_last_error(row, json_get(status, "processes"));
}
