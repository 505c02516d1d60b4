/* See explain.h. */
#include "node/kubelet/policy/explain.h"

#include "lib/codec/selector.h"

enum { SHOWN_BYTES = 200, TEXT_BYTES = 4096 };

static void write_selected(struct arena *a, struct buf *out, const char *what,
                           const struct json *selector)
{
    struct selector s = {0};
    struct err ignored = {0};
    if (selector_from_object(a, selector, &s, &ignored) < 0 || !s.term_count) {
        buf_printf(out, "all %s", what);
        return;
    }
    buf_printf(out, "%s ", what);
    selector_write(out, &s);
}

static void write_peer(struct arena *a, struct buf *out, const struct json *peer)
{
    const struct json *block = json_get(peer, "ipBlock"),
                      *spaces = json_get(peer, "namespaceSelector");
    if (!json_absent(block)) {
        buf_puts(out, json_path_cstr(block, "cidr"));
        for (const struct json *j = json_first(json_get(block, "except")); j; j = j->next)
            buf_printf(out, " except %s", json_cstr(j));
        return;
    }
    write_selected(a, out, "pods", json_get(peer, "podSelector"));
    buf_puts(out, " of ");
    if (json_absent(spaces))
        buf_puts(out, "this namespace");
    else
        write_selected(a, out, "namespaces", spaces);
}

static void write_port(struct buf *out, const struct json *port)
{
    buf_puts(out, json_path_cstr(port, "protocol"));
    if (json_path_i64(port, "port", 0))
        buf_printf(out, " %d", (int)json_path_i64(port, "port", 0));
    else if (json_path_str(port, "port").n)
        buf_printf(out, " %s", json_path_cstr(port, "port"));
    if (json_path_i64(port, "endPort", 0))
        buf_printf(out, "-%d", (int)json_path_i64(port, "endPort", 0));
}

const char *explain_rules(struct arena *a, const struct json *rules, const char *peers)
{
    struct buf out CLEANUP_BUF = {0};
    if (!json_count(rules))
        return "allows nothing";
    buf_init(&out, TEXT_BYTES);
    for (const struct json *rule = json_first(rules); rule && !out.failed; rule = rule->next) {
        const struct json *peer = json_first(json_get(rule, peers));
        const struct json *port = json_first(json_get(rule, "ports"));
        buf_printf(&out, "%s %s", peers, peer ? "" : "anywhere");
        for (; peer; peer = peer->next) {
            write_peer(a, &out, peer);
            buf_puts(&out, peer->next ? " or " : "");
        }
        for (const char *word = " on "; port; port = port->next, word = " or ") {
            buf_puts(&out, word);
            write_port(&out, port);
        }
        buf_puts(&out, rule->next ? ", " : "");
    }
    const bool cut = out.failed || buf_len(&out) > SHOWN_BYTES;
    const int shown = buf_len(&out) > SHOWN_BYTES ? SHOWN_BYTES : (int)buf_len(&out);
    return arena_printf(a, "%.*s%s", shown, shown ? out.data : "", cut ? "..." : "");
}
