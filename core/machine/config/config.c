/* Defaults, and what a configuration means for the roles. See config.h. */
#include "machine/config/config.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/machine_size.h"
#include "machine/config/config_keys.h"
#include "machine/config/config_report.h"

#define QUOTA_DEFAULT_MIN (64 * 1024 * 1024u)
#define QUOTA_DEFAULT_MAX (8ull * 1024 * 1024 * 1024)

void config_default(struct config *c)
{
    *c = (struct config){.cluster = cluster_net_default, .web_console = true, .settings = "{}"};
}

void config_virtual_endpoint(struct role_start *s)
{
    struct net_addr at = s->network.virtual_addr;
    char text[NET_ADDR_TEXT];
    at.port = s->listen.port;
    if (at.family && !s->endpoint[0])
        STR_MUST_FORMAT(s->endpoint, sizeof s->endpoint, "%s", net_addr_format(&at, true, text));
}

static unsigned config_fronts(const struct config *c, unsigned cpus)
{
    unsigned n = c->fronts ? (unsigned)c->fronts : cpus > 2 ? cpus / 2 : 1;
    return n < ROLE_FRONTS ? n : ROLE_FRONTS;
}

static uint64_t config_quota(const struct config *c, uint64_t memory_bytes)
{
    const uint64_t part = memory_bytes / 8;
    if (part && c->quota_bytes / 8 > part)
        log_warn("store.quota exceeds this machine's memory: set it to at most a third of that");
    if (c->quota_bytes)
        return c->quota_bytes;
    return part < QUOTA_DEFAULT_MIN   ? QUOTA_DEFAULT_MIN
           : part > QUOTA_DEFAULT_MAX ? QUOTA_DEFAULT_MAX
                                      : part;
}

void config_apply(const struct config *c, struct role_start *start)
{
    const struct machine_size size = machine_size_read();
    if (c->name[0])
        STR_MUST_COPY(start->node_name, sizeof start->node_name, str_of(c->name));
    STR_MUST_COPY(start->endpoint, sizeof start->endpoint, str_of(c->endpoint));
    STR_MUST_COPY(start->settings, sizeof start->settings, str_of(c->settings));
    start->fronts = config_fronts(c, size.cpus);
    start->web_console = c->web_console;
    start->store_quota_bytes = config_quota(c, size.memory_bytes);
    start->network = c->network;
    start->join = c->join;
    if (!start->cluster_known)
        start->cluster = c->cluster;
    config_virtual_endpoint(start);
}

int config_add_presets(struct arena *a, struct json *root, struct err *err)
{
    struct json *preset;
    int rc = 0;
    for (const struct config_key *k = config_keys; rc == 0 && k->path; k++) {
        if (!k->preset || !json_absent(json_path(root, k->path)))
            continue;
        rc = json_parse(a, str_of(k->preset), NULL, &preset, err);
        if (rc == 0 && !json_set_path(a, root, k->path, preset))
            rc = err_set(err, E_NOMEM, "out of memory");
    }
    return rc;
}

int config_settings(struct arena *a, const char *text, const struct json **ret_settings,
                    struct err *err)
{
    struct json *root;
    int rc = json_parse(a, str_of(text[0] ? text : "{}"), NULL, &root, err);
    if (rc == 0 && (rc = config_add_presets(a, root, err)) == 0)
        *ret_settings = root;
    return rc;
}

void config_former_path(const struct config_key *k, struct buf *out)
{
    for (const char *part = k->path; *part;) {
        size_t n = strcspn(part, ".["), end = (size_t)(part - k->path) + n;
        const struct config_key *row = config_keys;
        while (row->path && !str_is(str_make(k->path, end), row->path))
            row++;
        size_t separator = strspn(part + n, ".[]");
        struct str name = row->former ? str_of(row->former) : str_make(part, n);
        buf_printf(out, STR_FMT "%.*s", STR_ARG(name), (int)separator, part + n);
        part += n + separator;
    }
}

void config_describe_keys(struct buf *out)
{
    for (const struct config_key *k = config_keys; k->path; k++) {
        if (!k->description)
            continue;
        buf_printf(out, "%s\n    %s\n", k->path, k->description);
        if (k->preset)
            buf_printf(out, "    default: `%s`\n", k->preset);
        else if (k->default_text)
            buf_printf(out, "    default: %s\n", k->default_text);
        CLEANUP_BUF struct buf former;
        buf_init(&former, CONFIG_FILE_MOST);
        config_former_path(k, &former);
        if (!str_is(buf_str(&former), k->path))
            buf_printf(out, "    formerly: `" STR_FMT "`\n", STR_ARG(buf_str(&former)));
    }
}
