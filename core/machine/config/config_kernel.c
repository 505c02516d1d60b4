/* See config_kernel.h. */
#include "machine/config/config_kernel.h"

#include "lib/port/kernel_names.h"

enum { SYSCTL_VALUE_MAX_BYTES = 1024, OFFLOAD_MAX_BYTES = 31 };

static bool is_one_line(struct str text)
{
    for (size_t i = 0; i < text.n; i++)
        if (text.p[i] != '\t' && (text.p[i] < ' ' || text.p[i] > '~'))
            return false;
    return true;
}

bool config_sysctl_ok(struct str name)
{
    char path[SYSCTL_PATH_BYTES];
    return sysctl_path(name, path);
}

bool config_module_ok(struct str name)
{
    char normal[MODULE_NAME_BYTES];
    return module_name(name, normal);
}

/* In modprobe.d(5), a backslash continues the line. */
bool config_module_options_ok(struct str text)
{
    return is_one_line(text) && str_trim(text).n && str_find_byte(text, '\\') < 0;
}

bool config_offload_ok(struct str name)
{
    return name.n <= OFFLOAD_MAX_BYTES && config_module_ok(name);
}

/* Keelson would undo these, or could not. */
static const char *reserved(struct str name, const struct json *value)
{
    static const struct {
        const char *path, *allowed, *expected;
    } rules[] = {
        {"net/ipv4/ip_forward", "1", "1: pods need forwarding"},
        {"net/ipv4/conf/all/forwarding", "1", "1: pods need forwarding"},
        {"net/ipv6/conf/all/forwarding", "1", "1: pods need forwarding"},
        {"net/ipv4/conf/all/send_redirects", "0", "0: pods must get no redirects"},
        {"net/bridge/bridge-nf-call-iptables", "1", "1 or no value: CNI plugins need it"},
        {"net/bridge/bridge-nf-call-ip6tables", "1", "1 or no value: CNI plugins need it"},
        {"kernel/hung_task_panic", NULL, "no value: the node sets this sysctl during boot"},
        {"kernel/softlockup_panic", NULL, "no value: the node sets this sysctl during boot"},
        {"kernel/modules_disabled", "0", "0: the node loads modules on demand"},
        {"vm/nr_hugepages", NULL, "pods.hugepages in place of this sysctl"},
        {"net/netfilter/nf_conntrack_tcp_timeout_established", NULL,
         "services.conntrack in place of this sysctl"},
        {"net/netfilter/nf_conntrack_tcp_timeout_close_wait", NULL,
         "services.conntrack in place of this sysctl"},
    };
    char path[SYSCTL_PATH_BYTES];
    if (!sysctl_path(name, path))
        return NULL;
    if (strstr(path, "/conf/keelson0/"))
        return "no value: the node configures the pod bridge";
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++)
        if (cstr_eq(path + strlen(SYSCTL_DIR), rules[i].path))
            return cstr_eq(json_cstr(value), rules[i].allowed) ? NULL : rules[i].expected;
    return NULL;
}

/* An integer becomes text. */
const char *config_check_sysctl(struct config_value *v)
{
    struct json *value = (struct json *)(uintptr_t)v->json; /* the tree is normalized in place */
    if (json_is(value, JSON_INT)) {
        const char *digits = arena_printf(v->arena, "%lld", (long long)value->i64);
        if (!digits)
            return "a smaller configuration";
        value->type = JSON_STRING;
        value->string = str_of(digits);
    }
    if (!json_is(value, JSON_STRING) || !is_one_line(value->string) ||
        value->string.n > SYSCTL_VALUE_MAX_BYTES)
        return "an integer, or a line of up to 1,024 ASCII characters in quotes";
    return reserved(value->key, value);
}

const char *config_check_blocked_modules(struct config_value *v)
{
    char blocked[MODULE_NAME_BYTES], loaded[MODULE_NAME_BYTES];
    for (const struct json *b = json_first(json_get(v->json, "blocked_modules")); b; b = b->next)
        for (const struct json *l = json_first(json_get(v->json, "modules")); l; l = l->next)
            if (module_name(json_str(b), blocked) && module_name(json_str(l), loaded) &&
                cstr_eq(blocked, loaded)) {
                v->json = b;
                return "a module that is not also in kernel.modules";
            }
    return NULL;
}

static const char *join_arguments(struct arena *a, const struct json *list)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, KERNEL_ARGUMENTS_BYTES + 1);
    for (const struct json *item = json_first(list); item; item = item->next)
        for (struct str rest = json_str(item), word; str_split(&rest, ' ', &word);)
            if (word.n)
                buf_printf(&text, "%s" STR_FMT, buf_len(&text) ? " " : "", STR_ARG(word));
    return text.failed ? NULL : arena_strdup(a, buf_cstr(&text));
}

const char *config_kernel_arguments(struct arena *a, const struct json *tree)
{
    return join_arguments(a, json_path(tree, "kernel.arguments"));
}

const char *config_check_kernel_arguments(struct config_value *v)
{
    for (const struct json *item = json_first(v->json); item; item = item->next) {
        const char *expected = kernel_arguments_check(json_str(item));
        if (expected) {
            v->json = item;
            return expected;
        }
    }
    return join_arguments(v->arena, v->json) ? NULL : KERNEL_ARGUMENTS_LIMIT_TEXT;
}

static bool same(const struct json *a, const struct json *b)
{
    return json_absent(a) || json_absent(b) ? json_absent(a) == json_absent(b) : json_equal(a, b);
}

static bool has_other_ip_sysctl(const struct json *sysctls, const struct json *other)
{
    char path[SYSCTL_PATH_BYTES];
    for (const struct json *s = json_first(sysctls); s; s = s->next)
        if (sysctl_path(s->key, path) && str_starts(str_of(path), STR(SYSCTL_DIR "net/ipv")) &&
            !same(s, json_get_str(other, s->key)))
            return true;
    return false;
}

bool config_kernel_affects_network(const struct json *before, const struct json *after)
{
    const struct json *old = json_path(before, "kernel.sysctls");
    const struct json *new = json_path(after, "kernel.sysctls");
    return has_other_ip_sysctl(old, new) || has_other_ip_sysctl(new, old) ||
           !same(json_path(before, "kernel.offloads"), json_path(after, "kernel.offloads"));
}
