/* See outbound_client.h. */
#include "lib/ipc/outbound_client.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"
#include "lib/ipc/cluster_net.h"
#include "lib/net/http/http_proxy.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

enum { ARENA_BYTES = 8 * OUTBOUND_SETTINGS_BYTES };
enum file { HOSTS, RESOLV_CONF, ROOTS, FILES };

static const char *const file_names[FILES] = {"/etc/hosts", "/etc/resolv.conf", "the CA bundle"};

struct outbound_client {
    struct url_client *urls;
    const struct machine_net *dns;
    struct machine_net child_dns;
    bool resolv_conf;
    bool child;     /* the files are those of `fds` */
    int fds[FILES]; /* or -E_* */
    bool warned[FILES];
};

/* ---- settings ---- */

static const char *variable(char *(*get)(const char *name), const char *upper, const char *lower)
{
    const char *value = get(upper);
    value = value && value[0] ? value : get(lower);
    return value ? value : "";
}

static void put_member(struct buf *out, const char *name, struct str value)
{
    buf_printf(out, "\"%s\":", name);
    json_write_string(out, value);
}

static bool put_proxy_variable(struct buf *out, const char *name, const char *key, const char *url)
{
    struct http_proxy proxy;
    struct err err = {0};
    if (!url[0])
        return false;
    if (http_proxy_parse(str_of(url), &proxy, &err) < 0) {
        log_warn("%s is ignored: %s", name, err.text);
        return false;
    }
    log_info("%s is %s:%u", name, proxy.host, proxy.port);
    put_member(out, key, str_of(url));
    buf_putc(out, ',');
    return true;
}

int outbound_environment(char *(*get)(const char *name), int *ret_fd, struct err *err)
{
    CLEANUP_BUF struct buf text = {0};
    const char *no_proxy = variable(get, "NO_PROXY", "no_proxy");
    buf_init(&text, OUTBOUND_SETTINGS_BYTES);
    buf_putc(&text, '{');
    bool any = put_proxy_variable(&text, "HTTP_PROXY", "http_proxy",
                                  variable(get, "HTTP_PROXY", "http_proxy"));
    any |= put_proxy_variable(&text, "HTTPS_PROXY", "https_proxy",
                              variable(get, "HTTPS_PROXY", "https_proxy"));
    buf_puts(&text, "\"no_proxy\":[");
    json_write_string(&text, str_of(no_proxy));
    buf_puts(&text, "]}");
    if (text.failed)
        return err_set(err, E_TOO_LARGE, "the proxy environment variables are too long");
    if (any || no_proxy[0])
        return file_memory("proxy", buf_str(&text), ret_fd, err);
    *ret_fd = -1;
    return 0;
}

static int read_socket(const struct role_env *env, enum role_socket which, struct arena *a,
                       struct json **ret_json, struct err *err)
{
    CLEANUP_BUF struct buf text = {0};
    if (env->sockets[which] < 0)
        return 0;
    buf_init(&text, OUTBOUND_SETTINGS_BYTES);
    int rc = fd_read_to_buf(env->sockets[which], &text, NULL);
    rc = rc < 0 ? err_set(err, -rc, "%s", err_text(rc))
                : json_parse(a, buf_str(&text), NULL, ret_json, err);
    return rc < 0 ? err_wrap(err, rc, "the proxy settings") : 0;
}

static const struct json *setting(const struct json *file, const struct json *environment,
                                  const char *key)
{
    return json_get(file, key) ? json_get(file, key) : json_get(environment, key);
}

static void put_no_proxy(const struct role_env *env, const struct json *list, struct buf *out)
{
    CLEANUP_BUF struct buf text = {0};
    const struct cluster_net *c = &env->start.cluster;
    const struct net_prefix cidrs[] = {c->services, c->services6, c->pods,
                                       cluster_net_pods6(c, env->settings)};
    char cidr[NET_PREFIX_TEXT];
    buf_init(&text, OUTBOUND_SETTINGS_BYTES);
    buf_printf(&text, ".svc,.%s", c->domain);
    for (size_t i = 0; i < sizeof cidrs / sizeof cidrs[0]; i++)
        if (cidrs[i].addr.family)
            buf_printf(&text, ",%s", net_prefix_format(&cidrs[i], cidr));
    for (const struct json *entry = json_first(list); entry; entry = entry->next)
        buf_printf(&text, ",%s", json_cstr(entry));
    put_member(out, "no_proxy", buf_str(&text));
    out->failed |= text.failed;
}

int outbound_settings(const struct role_env *env, struct buf *out, struct err *err)
{
    static const char *const texts[] = {"http_proxy", "https_proxy", "ca"};
    const struct machine_net *net = &env->start.net;
    CLEANUP_ARENA struct arena a = {0};
    struct json *file = NULL, *environment = NULL;
    char address[NET_ADDR_TEXT];
    arena_init(&a, ARENA_BYTES);
    int rc = read_socket(env, ROLE_SOCKET_OUTBOUND, &a, &file, err);
    if (rc < 0 || (rc = read_socket(env, ROLE_SOCKET_PROXY_ENV, &a, &environment, err)) < 0)
        return rc;
    buf_putc(out, '{');
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        put_member(out, texts[i], json_str(setting(file, environment, texts[i])));
        buf_putc(out, ',');
    }
    put_no_proxy(env, setting(file, environment, "no_proxy"), out);
    buf_puts(out, ",\"dns\":[");
    for (size_t i = 0; i < net->resolver_count; i++) {
        struct net_addr server = net->resolvers[i];
        server.port = server.port ? server.port : 53;
        json_format(out, "%s\"%s\"", i ? "," : "", net_addr_format(&server, true, address));
    }
    buf_puts(out, "],");
    put_member(out, "search", str_of(net->search));
    buf_printf(out, ",\"resolv_conf\":%s}", env->start.appliance ? "false" : "true");
    return out->failed ? err_set(err, E_NOMEM, "out of memory for the proxy settings") : 0;
}

/* ---- the machine's files ---- */

/* The descriptor, or -E_*. */
static int open_file(enum file which)
{
    int fd;
    int rc = which == ROOTS ? file_open_authorities(&fd)
                            : file_open(FILE_HERE, file_names[which], &fd, NULL);
    return rc < 0 ? rc : fd;
}

/* 1: it was read. 0: it cannot be opened, which libc treats as empty too. */
static int read_file(struct outbound_client *c, enum file which, struct buf *out, struct err *err)
{
    const int fd = c->child ? c->fds[which] : open_file(which);
    if (fd < 0 && fd != -E_NOT_FOUND && fd != -E_PERM && fd != -E_FORBIDDEN)
        return err_set(err, -fd, "cannot open %s: %s", file_names[which], err_text(fd));
    if (fd < 0) {
        if (fd != -E_NOT_FOUND && !c->warned[which])
            log_warn("%s is ignored: it is not readable by all users", file_names[which]);
        c->warned[which] = true;
        return 0;
    }
    int rc = fd_read_to_buf(fd, out, NULL);
    if (!c->child)
        fd_close(fd);
    return rc < 0 ? err_set(err, -rc, "cannot read %s: %s", file_names[which], err_text(rc)) : 1;
}

/* A confined process cannot look up an interface, but the supervisor has. */
static uint32_t find_scope(const void *ctx, const struct net_addr *server, struct str link)
{
    const struct machine_net *dns = ctx;
    (void)link;
    for (size_t i = 0; i < dns->resolver_count; i++)
        if (memcmp(dns->resolvers[i].ip, server->ip, sizeof server->ip) == 0)
            return dns->resolvers[i].scope;
    return 0;
}

static int load_names(void *ctx, struct resolve_config *config, struct err *err)
{
    struct outbound_client *c = ctx;
    CLEANUP_BUF struct buf text = {0};
    buf_init(&text, RESOLVE_HOSTS_BYTES);
    int rc = read_file(c, HOSTS, &config->hosts, err);
    if (rc >= 0)
        rc = c->resolv_conf ? read_file(c, RESOLV_CONF, &text, err) : 0;
    if (rc < 0)
        return rc;
    if (rc > 0) {
        resolve_config_parse(config, buf_str(&text), find_scope, c->dns);
        if (config->truncated && !c->warned[RESOLV_CONF])
            log_warn("%s has too many search domains or options: some are left out",
                     file_names[RESOLV_CONF]);
        c->warned[RESOLV_CONF] |= config->truncated;
        if (!config->resolver_count) /* the default of resolv.conf(5) */
            config->resolvers[config->resolver_count++] =
                (struct net_addr){.family = 4, .ip = {127, 0, 0, 1}};
        return 0;
    }
    _Static_assert(sizeof config->resolvers == sizeof c->dns->resolvers, "as many DNS servers");
    memcpy(config->resolvers, c->dns->resolvers, sizeof config->resolvers);
    config->resolver_count = c->dns->resolver_count;
    STR_MUST_COPY(config->search, sizeof config->search, str_of(c->dns->search));
    return 0;
}

static int load_names_of_role(void *ctx, struct resolve_config *config, struct err *err)
{
    const struct role_env *env = ctx;
    struct outbound_client c = {.dns = &env->start.net, .resolv_conf = !env->start.appliance};
    return load_names(&c, config, err);
}

struct resolve_source outbound_names(struct role_env *env)
{
    return (struct resolve_source){load_names_of_role, env};
}

static int load_roots(void *ctx, struct buf *out, struct err *err)
{
    int rc = read_file(ctx, ROOTS, out, err);
    return rc < 0 ? rc : 0;
}

/* ---- the client ---- */

static void take_child_dns(struct outbound_client *c, const struct json *settings)
{
    struct machine_net *dns = &c->child_dns;
    for (const struct json *s = json_first(json_get(settings, "dns")); s; s = s->next)
        if (dns->resolver_count < MACHINE_MAX_RESOLVERS &&
            net_addr_parse(json_str(s), true, &dns->resolvers[dns->resolver_count]) == 0)
            dns->resolver_count++;
    STR_MUST_COPY(dns->search, sizeof dns->search, json_path_str(settings, "search"));
    c->dns = dns;
}

/* dns NULL: for a child. */
static int create(struct loop *loop, struct net net, struct str text, const struct machine_net *dns,
                  struct outbound_client **ret_client, struct err *err)
{
    CLEANUP_ARENA struct arena a = {0};
    struct json *settings;
    arena_init(&a, ARENA_BYTES);
    int rc = json_parse(&a, text, NULL, &settings, err);
    if (rc < 0)
        return err_wrap(err, rc, "the proxy settings");
    struct outbound_client *c = mem_zalloc(sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "out of memory");
    c->dns = dns;
    c->child = !dns;
    c->resolv_conf = json_path_bool(settings, "resolv_conf", false);
    if (c->child)
        take_child_dns(c, settings);
    for (enum file f = 0; f < FILES; f++)
        c->fds[f] = c->child ? open_file(f) : -E_NOT_FOUND;
    const struct url_client_options o = {.loop = loop,
                                         .net = net,
                                         .names = {load_names, c},
                                         .http_proxy = json_path_cstr(settings, "http_proxy"),
                                         .https_proxy = json_path_cstr(settings, "https_proxy"),
                                         .no_proxy = json_path_cstr(settings, "no_proxy"),
                                         .public_roots = load_roots,
                                         .ctx = c,
                                         .extra_roots_pem = json_path_str(settings, "ca")};
    rc = url_client_new(&o, &c->urls, err);
    if (rc < 0)
        outbound_client_free(c);
    else
        *ret_client = c;
    return rc;
}

int outbound_client_of_role(struct role_env *env, struct outbound_client **ret_client,
                            struct err *err)
{
    CLEANUP_BUF struct buf text = {0};
    buf_init(&text, OUTBOUND_SETTINGS_BYTES);
    int rc = outbound_settings(env, &text, err);
    return rc < 0 ? rc
                  : create(env->loop, env->net, buf_str(&text), &env->start.net, ret_client, err);
}

int outbound_client_of_child(struct loop *loop, struct net net, struct str settings,
                             struct outbound_client **ret_client, struct err *err)
{
    return create(loop, net, settings, NULL, ret_client, err);
}

void outbound_client_free(struct outbound_client *c)
{
    if (!c)
        return;
    url_client_free(c->urls);
    for (enum file f = 0; f < FILES; f++)
        fd_close(c->fds[f]);
    mem_free(c);
}

struct url_client *outbound_client_urls(const struct outbound_client *c)
{
    return c->urls;
}
