/* `keelson dev up`. See dev.h. */
#include <limits.h>
#include <net/if.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/cli/access.h"
#include "cmd/cli/commands.h"
#include "cmd/cli/dev.h"
#include "cmd/cli/input.h"
#include "cmd/cli/token.h"
#include "cmd/cli/ui.h"
#include "lib/net/dns.h"
#include "lib/net/resolve_config.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

enum { DNS_PORT = 53, HOST_NAME_TTL_S = 60, RESOLV_CONF_BYTES = 1024 * 1024 };

struct up {
    struct session session;
    struct dev_cluster cluster;
    struct json *given; /* the settings that flags set */
    const char *kubeconfig;
    int64_t timeout_ms;
};

/* ---- flags ---- */

/* What a node listens on by itself, on the addresses where the host's ports appear. */
static bool is_nodes_port(uint16_t port)
{
    static const uint16_t ports[] = {DNS_PORT, DEV_API_PORT, 7445, 10250, 10253, 10256};
    for (size_t i = 0; i < sizeof ports / sizeof ports[0]; i++)
        if (ports[i] == port)
            return true;
    return false;
}

static int take_ports(struct up *u, const char *key, const char *text, struct err *err)
{
    struct dev_ports ports = {0};
    const bool publish = cstr_eq(key, "publish");
    int rc = dev_parse_ports(text, &ports, err);
    for (const struct dev_port *p = ports.all; rc == 0 && p < ports.all + ports.count; p++) {
        if (!publish && is_nodes_port(p->cluster))
            rc = err_set(err, E_INVALID, "nodes use port %u themselves: map it, as in %u:15000",
                         p->cluster, p->host);
        for (const struct dev_port *q = ports.all; q < p; q++)
            if (q->udp == p->udp && (publish ? q->host == p->host : q->cluster == p->cluster))
                rc = err_set(err, E_INVALID, "port %u is given twice",
                             publish ? p->host : p->cluster);
    }
    json_set_cstr(u->session.arena, u->given, key, text);
    return rc < 0 ? err_wrap(err, rc, publish ? "--publish" : "--host-port") : 0;
}

/* The node would take the host's files for its own. */
static bool hides_nodes_files(const char *target)
{
    static const char *const own[] = {DEV_DATA_DIR "/", "/var/lib/kubelet/", "/var/log/pods/",
                                      "/etc/keelson/",  "/run/keelson/",     "/var/run/keelson/"};
    size_t n = strlen(target);
    while (n && target[n - 1] == '/')
        n--;
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++)
        if ((strncmp(own[i], target, n) == 0 && own[i][n] == '/') ||
            str_starts(str_of(target), str_of(own[i])))
            return true;
    return false;
}

static int take_mount(struct up *u, struct json *mount, const char *text, struct err *err)
{
    struct arena *a = u->session.arena;
    const char *colon = strstr(text, ":/");
    const char *given = colon ? arena_strndup(a, text, (size_t)(colon - text)) : text;
    char source[PATH_MAX] = "";
    struct stat st;
    if (!colon && strchr(text, ':') && !file_exists(FILE_HERE, text))
        return err_set(err, E_INVALID, "--mount %s: the path on the nodes must be absolute", text);
    if (text[0] && (!given || !realpath(given, source) || stat(source, &st) < 0))
        return err_set_errno(err, "--mount %s", text);
    if (text[0] && !S_ISDIR(st.st_mode))
        return err_set(err, E_INVALID, "--mount %s: it is not a directory", source);
    const char *target = colon ? colon + 1 : source;
    if (text[0] && !target[strspn(target, "/.")])
        return err_set(err, E_INVALID, "--mount %s: name a path on the nodes, as in DIR:/host",
                       text);
    if (text[0] && hides_nodes_files(target))
        return err_set(err, E_INVALID,
                       "--mount %s: nodes use %s themselves; name another path, as in DIR:/host",
                       text, target);
    if (colon && strchr(target, ':'))
        return err_set(err, E_INVALID,
                       "--mount %s: expected one DIR:PATH; for read-only files, set readOnly in "
                       "the pod's volumeMount",
                       text);
    if (str_starts(str_of(target), STR("/usr/")) && !file_exists(FILE_HERE, target))
        return err_set(err, E_INVALID,
                       "--mount %s: /usr is read-only on nodes; name another path, as in DIR:/host",
                       text);
    json_set_cstr(a, mount, "mountSource", source);
    json_set_cstr(a, mount, "mountTarget", target);
    return 0;
}

static int take_mounts(struct up *u, const struct args_use *use, struct err *err)
{
    struct arena *a = u->session.arena;
    struct json *more = NULL;
    int rc = 0;
    for (; use->id && rc == 0; use++) {
        if (use->id != FLAG_MOUNT)
            continue;
        if (json_count(more) == DEV_MOUNTS_MAX - 1)
            return err_set(err, E_LIMIT, "--mount: a cluster has at most %d", DEV_MOUNTS_MAX);
        rc = take_mount(u, more ? json_append(a, more, json_new(a, JSON_OBJECT)) : u->given,
                        use->value, err);
        more = json_array_at(a, u->given, "moreMounts");
    }
    return rc;
}

static int take_nodes(struct up *u, const char *text, struct err *err)
{
    int64_t count;
    if (str_to_i64(str_of(text), &count) < 0 || count < 1 || count > DEV_NODES_MAX)
        return err_set(err, E_INVALID, "--nodes '%s': expected 1 to %d", text, DEV_NODES_MAX);
    json_set_i64(u->session.arena, u->given, "nodes", count);
    return 0;
}

static int take_config(struct up *u, const char *path, struct err *err)
{
    struct json *keys;
    const int rc = dev_config_read(u->session.arena, path, &keys, err);
    if (rc == 0)
        json_set(u->session.arena, u->given, "config", keys);
    return rc;
}

/* The file that decides the current context: the first of $KUBECONFIG that exists. */
static int choose_kubeconfig(struct up *u, const char *flag, struct err *err)
{
    struct arena *a = u->session.arena;
    const char *home = getenv("HOME"), *path = flag && flag[0] ? flag : NULL;
    char here[PATH_MAX];
    if (cstr_eq(flag, "-"))
        return err_set(err, E_INVALID,
                       "--kubeconfig takes a file; to print one, run: keelson dev kubeconfig");
    for (struct str rest = str_of(path ? NULL : getenv("KUBECONFIG")), one;
         str_split(&rest, ':', &one);) {
        const char *name = one.n ? arena_str(a, one).p : NULL;
        if (name && (!path || (!file_exists(FILE_HERE, path) && file_exists(FILE_HERE, name))))
            path = name;
    }
    if (!path && home && home[0])
        path = arena_printf(a, "%s/.kube/config", home);
    if (path && path[0] != '/')
        path = getcwd(here, sizeof here) ? arena_printf(a, "%s/%s", here, path) : NULL;
    struct stat st;
    if (path && stat(path, &st) == 0 && S_ISREG(st.st_mode) && st.st_uid != geteuid())
        return err_set(
            err, E_PERM,
            "%s belongs to another user, who would lose it; name another file with --kubeconfig",
            path);
    u->kubeconfig = path;
    return path ? 0 : err_set(err, E_INVALID, "name the kubeconfig with --kubeconfig FILE");
}

/* ---- the host's resolver ---- */

static uint32_t find_scope(const void *ctx, const struct net_addr *server, struct str link)
{
    char name[IF_NAMESIZE];
    (void)ctx;
    (void)server;
    return str_copy(name, sizeof name, link) ? if_nametoindex(name) : 0;
}

/* Like libc, it takes a file that cannot be read as empty. */
static void read_resolv_conf(struct resolve_config *ret_config)
{
    CLEANUP_ARENA struct arena a = {0};
    struct str text;
    arena_init(&a, (size_t)4 * RESOLV_CONF_BYTES);
    resolve_config_init(ret_config);
    if (input_read(&a, "/etc/resolv.conf", RESOLV_CONF_BYTES, &text, NULL) == 0)
        resolve_config_parse(ret_config, text, find_scope, NULL);
}

static struct net_addr name_server(unsigned index)
{
    struct resolve_config c;
    struct net_addr server = {.family = 4, .ip = {127, 0, 0, 1}};
    read_resolv_conf(&c);
    if (c.resolver_count)
        server = c.resolvers[index % c.resolver_count];
    server.port = server.port ? server.port : DNS_PORT;
    resolve_config_done(&c);
    return server;
}

static void resolver_settings(struct buf *out)
{
    struct resolve_config c;
    read_resolv_conf(&c);
    if (c.search[0])
        buf_printf(out, "search %s\n", c.search);
    resolve_config_done(&c);
}

/* Also with a search domain behind the name, so that the lookup works offline. */
static bool respond_for_host(struct str query, struct buf *out)
{
    struct dns_record record = {.type = DNS_A, .ttl_s = HOST_NAME_TTL_S};
    struct dns_query q;
    if (dns_query_parse(query, &q) < 0 ||
        net_addr_parse(STR(DEV_NETWORK "1"), false, &record.addr) < 0)
        return false;
    const bool exact = cstr_eq(q.name, DEV_HOST_NAME);
    if (!exact && !str_starts(str_of(q.name), STR(DEV_HOST_NAME ".")))
        return false;
    const struct dns_answer response = {.rcode = exact ? DNS_NOERROR : DNS_NXDOMAIN,
                                        .authoritative = true,
                                        .recursion_available = true,
                                        .records = &record,
                                        .record_count = exact && q.type == DNS_A};
    dns_answer_write(out, &q, &response, DNS_UDP_PLAIN);
    return !out->failed;
}

/* ---- starting ---- */

static int check_host(struct err *err)
{
    CLEANUP_BUF struct buf missing = {0};
    struct str rest, line;
    buf_init(&missing, 64 * 1024);
    dev_check_host(&missing);
    if (!buf_len(&missing) && !dev_has_own_pasta())
        terminal_line(stderr, "Warning: keelson-pasta is not in the directory of keelson, so the "
                              "host's pasta is used, with which pods' connections can hang.");
    if (!buf_len(&missing))
        return 0;
    for (rest = str_trim(buf_str(&missing)); str_split(&rest, '\n', &line) && rest.p;)
        terminal_line(stderr, "keelson: " STR_FMT, STR_ARG(line));
    return err_set(err, E_UNSUPPORTED, STR_FMT, STR_ARG(line));
}

static int apply_flags(struct up *u, bool running, struct err *err)
{
    struct dev_cluster *c = &u->cluster;
    const bool exists = c->settings;
    struct json *keys = json_get(u->given, "config");
    const int rc = exists && keys ? dev_config_inherit(c, keys, err) : 0;
    if (rc < 0)
        return rc;
    if (!exists)
        json_set_i64(c->arena, c->settings = json_new(c->arena, JSON_OBJECT), "nodes", 1);
    for (const struct json *m = json_first(u->given); m; m = m->next) {
        const struct json *former = json_get(c->settings, m->key.p);
        if (former ? json_equal(former, m)
                   : !json_is(m, JSON_INT) && !json_str(m).n && !json_count(m))
            continue;
        if (exists && str_is(m->key, "nodes"))
            return err_set(err, E_CONFLICT,
                           "the cluster %s exists with --nodes %d; to replace it, first run: "
                           "keelson dev down %s",
                           c->name, (int)json_i64(former, 0), c->name);
        if (exists && str_is(m->key, "keepId"))
            return err_set(err, E_CONFLICT,
                           "the cluster %s exists without --keep-id; to replace it, first run: "
                           "keelson dev down %s",
                           c->name, c->name);
        if (running)
            return err_set(err, E_CONFLICT,
                           "the cluster %s runs with other flags; first run: keelson dev stop %s",
                           c->name, c->name);
        json_set(c->arena, c->settings, m->key.p, json_clone(c->arena, m));
    }
    struct json *files = json_array_at(c->arena, c->settings, "kubeconfigs");
    for (const struct json *e = json_first(files); e; e = e->next)
        if (cstr_eq(json_cstr(e), u->kubeconfig))
            return 0;
    json_append(c->arena, files, json_new_cstr(c->arena, u->kubeconfig));
    return 0;
}

static int make_plan(const struct dev_cluster *c, const char *token, struct dev_plan *plan,
                     struct err *err)
{
    *plan = (struct dev_plan){.name = c->name,
                              .dir = c->dir,
                              .nodes = (unsigned)json_path_i64(c->settings, "nodes", 1),
                              .keep_id = json_path_i64(c->settings, "keepId", 0),
                              .resolver_settings = resolver_settings,
                              .respond_for_host = respond_for_host,
                              .name_server = name_server};
    for (uint32_t i = 0; i < DEV_MOUNTS_MAX; i++) {
        const struct json *mount =
            i ? json_at(json_get(c->settings, "moreMounts"), i - 1) : c->settings;
        const char *source = json_path_cstr(mount, "mountSource");
        plan->mounts[i] = (struct dev_mount){source, json_path_cstr(mount, "mountTarget")};
        if (source[0] && !file_exists(FILE_HERE, source))
            return err_set(err, E_NOT_FOUND, "%s is missing: create it, or start with --mount ''",
                           source);
    }
    const struct json *keys = json_get(c->settings, "config");
    int rc = dev_config_format(c->arena, keys, NULL, &plan->control_config, err);
    if (rc == 0 && plan->nodes > 1)
        rc = dev_config_format(c->arena, keys, token, &plan->worker_config, err);
    if (rc == 0)
        rc = dev_parse_ports(json_path_cstr(c->settings, "publish"), &plan->published, err);
    return rc < 0
               ? rc
               : dev_parse_ports(json_path_cstr(c->settings, "hostPorts"), &plan->host_ports, err);
}

static int launch(struct dev_cluster *c, const char *token, int *ret_channel, struct err *err)
{
    const uint16_t api_port = (uint16_t)json_path_i64(c->settings, "apiPort", 0);
    struct dev_listeners listeners;
    struct dev_plan plan;
    int rc = make_plan(c, token, &plan, err);
    if (rc < 0 || (rc = dev_stop(c->dir_fd, false, err)) < 0 ||
        (rc = dev_listen(&plan.published, api_port, &listeners, err)) < 0)
        return rc;
    if (api_port && api_port != listeners.api_port)
        json_append(c->arena, json_array_at(c->arena, c->settings, "formerApiPorts"),
                    json_new_i64(c->arena, api_port));
    json_set_i64(c->arena, c->settings, "apiPort", listeners.api_port);
    if ((rc = dev_cluster_save(c, err)) == 0)
        rc = dev_start(&plan, c->dir_fd, &listeners, ret_channel, err);
    dev_listeners_close(&listeners);
    return rc;
}

static int add_context(struct up *u, struct err *err)
{
    struct arena *a = u->session.arena;
    int lock = -1, rc = dev_lock_kubeconfig(a, u->kubeconfig, true, &lock, err);
    if (rc == 0)
        rc = dev_add_context(&u->cluster, &u->session, u->kubeconfig, err);
    fd_close(lock);
    return rc < 0 ? err_wrap(err, rc, "cannot update the kubeconfig") : 0;
}

/* After a failure the cluster is stopped, and keeps its logs. */
static int start(struct up *u, struct err *err)
{
    struct dev_cluster *c = &u->cluster;
    char token[JOIN_TOKEN];
    int channel = -1;
    token_generate(token);
    int rc = launch(c, token, &channel, err);
    if (rc < 0)
        return rc;
    if ((rc = dev_wait(c, &u->session, channel, token, u->timeout_ms, err)) == 0 &&
        (rc = add_context(u, err)) == 0)
        rc = dev_detach(channel, err);
    struct err why = {0};
    if (rc < 0 && dev_stop(c->dir_fd, false, &why) < 0)
        terminal_line(stderr, "keelson: %s", why.text);
    fd_close(channel);
    return rc;
}

static int select_running(struct up *u, struct err *err)
{
    int rc = dev_cluster_save(&u->cluster, err);
    for (unsigned i = 0; rc == 0 && i < DEV_NODES_MAX; i++)
        rc = dev_node_start(u->cluster.dir_fd, i, err);
    if (rc < 0 || (rc = dev_wait(&u->cluster, &u->session, -1, NULL, u->timeout_ms, err)) < 0)
        return rc;
    return add_context(u, err);
}

/* Updating it would wait for the lock that `up` holds. */
static bool is_in_own_directory(const struct dev_cluster *c, const char *path)
{
    const char *parent = dev_kubeconfig_directory(c->arena, path);
    struct stat own, other;
    return parent && stat(parent, &other) == 0 && fstat(c->dir_fd, &own) == 0 &&
           own.st_dev == other.st_dev && own.st_ino == other.st_ino;
}

static int up(struct up *u, const char *name, struct err *err)
{
    struct dev_cluster *c = &u->cluster;
    int rc = dev_cluster_open(c, u->session.arena, name, DEV_LOCK_CREATE, err);
    if (rc < 0 || (!c->settings && (rc = dev_cluster_erase(c, err)) < 0))
        return rc;
    if (is_in_own_directory(c, u->kubeconfig))
        return err_set(err, E_INVALID, "choose a kubeconfig outside %s", c->dir);
    const bool running = dev_is_running(c->dir_fd);
    if ((rc = apply_flags(u, running, err)) < 0 || (!running && (rc = check_host(err)) < 0) ||
        (rc = running ? select_running(u, err) : start(u, err)) < 0)
        return rc;
    terminal_line(stderr, "The cluster %s is ready. Its context %s is the current one in %s.", name,
                  c->context, u->kubeconfig);
    struct err why = {0};
    if (ui_print_link(&u->session, "", &why) < 0) /* its owner may have turned the console off */
        terminal_line(stderr, "Warning: no link to the web console: %s", why.text);
    return 0;
}

int dev_up_main(const struct args *a)
{
    const char *name = dev_take_name(a), *nodes = a->flags[FLAG_NODES];
    const char *publish = a->flags[FLAG_PUBLISH], *host_ports = a->flags[FLAG_HOST_PORT];
    const char *kubeconfig = a->flags[FLAG_KUBECONFIG], *config = a->flags[FLAG_CONFIG];
    struct up u = {.cluster.dir_fd = -1,
                   .timeout_ms = args_duration_ms(a, FLAG_TIMEOUT, DEV_TIMEOUT_MS)};
    struct err err = {0};
    if (!name)
        return 2;
    session_init(&u.session, &(struct args){0});
    u.given = json_new(u.session.arena, JSON_OBJECT);
    if (a->flags[FLAG_KEEP_ID])
        json_set_i64(u.session.arena, u.given, "keepId", 1);
    const bool misused = (nodes && take_nodes(&u, nodes, &err) < 0) ||
                         (publish && take_ports(&u, "publish", publish, &err) < 0) ||
                         (host_ports && take_ports(&u, "hostPorts", host_ports, &err) < 0);
    if (misused || (config && take_config(&u, config, &err) < 0) ||
        take_mounts(&u, a->uses, &err) < 0 || choose_kubeconfig(&u, kubeconfig, &err) < 0) {
        session_finish(&u.session, 0, &err);
        return misused ? args_error(a, "%s", err.text) : args_refuse(err.text);
    }
    const int rc = up(&u, name, &err);
    dev_cluster_close(&u.cluster);
    return session_finish(&u.session, rc, &err);
}
