/* A cluster's directory and settings. See dev.h. */
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/cli/dev.h"
#include "cmd/cli/input.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/port/host_cleanup.h"
#include "machine/config/config.h"

enum { SETTINGS_MAX_BYTES = 1024 * 1024 };

int dev_home(struct arena *a, const char **ret_path, struct err *err)
{
    const char *data = getenv("XDG_DATA_HOME"), *home = getenv("HOME");
    struct stat st;
    const bool has_data = data && data[0] == '/';
    if (!has_data && (!home || home[0] != '/'))
        return err_set(err, E_INVALID, "set HOME or XDG_DATA_HOME to an absolute path");
    const char *path = has_data ? arena_printf(a, "%s/keelson-dev", data)
                                : arena_printf(a, "%s/.local/share/keelson-dev", home);
    if (!path)
        return err_set(err, E_NOMEM, "out of memory");
    /* After `sudo -E`, root would leave files there, and trust those of the user. */
    const char *owned = stat(path, &st) == 0 ? path : has_data ? NULL : home;
    if (owned && stat(owned, &st) == 0 && st.st_uid != geteuid())
        return err_set(err, E_PERM,
                       "%s belongs to another user: set HOME or XDG_DATA_HOME to your own", owned);
    *ret_path = path;
    return 0;
}

const char *dev_take_name(const struct args *a)
{
    const char *name = a->words[0] ?: "default";
    if (config_name_ok(str_of(name)))
        return name;
    args_error(a, "'%s': a cluster's name has up to 63 lower-case letters, digits and hyphens",
               name);
    return NULL;
}

/* A directory without settings is going to be erased. */
static int check_remains(const struct dev_cluster *c, struct err *err)
{
    CLEANUP_BUF struct buf names = {0};
    buf_init(&names, SETTINGS_MAX_BYTES);
    if (c->dir_fd < 0 || file_exists(c->dir_fd, DEV_DELETED_FILE))
        return 0;
    const int rc = host_list_directory(c->dir_fd, &names, err);
    for (struct str rest = buf_str(&names), name; rest.n && str_split(&rest, 0, &name);)
        if (!str_starts(name, STR(DEV_SETTINGS_FILE)))
            return err_set(err, E_EXISTS, "%s is not a cluster's directory: move it away", c->dir);
    return rc;
}

static int read_settings(struct dev_cluster *c, struct err *err)
{
    struct str text;
    struct json *settings;
    const char *path = arena_printf(c->arena, "%s/" DEV_SETTINGS_FILE, c->dir);
    int rc = path ? input_read(c->arena, path, SETTINGS_MAX_BYTES, &text, err)
                  : err_set(err, E_NOMEM, "out of memory");
    if (rc < 0)
        return rc == -E_NOT_FOUND ? check_remains(c, err) : rc;
    rc = json_parse(c->arena, text, NULL, &settings, err);
    const int64_t nodes = rc < 0 ? 0 : json_path_i64(settings, "nodes", 0);
    if (nodes < 1 || nodes > DEV_NODES_MAX)
        return err_set(err, E_CORRUPT, "%s is damaged; run: keelson dev down %s", path, c->name);
    c->settings = settings;
    return 0;
}

int dev_cluster_open(struct dev_cluster *c, struct arena *a, const char *name, enum dev_lock lock,
                     struct err *err)
{
    const char *home = NULL;
    *c = (struct dev_cluster){.arena = a, .name = name, .dir_fd = -1};
    int rc = dev_home(a, &home, err);
    if (rc < 0)
        return rc;
    c->context = arena_printf(a, DEV_CONTEXT_PREFIX "%s", name);
    c->dir = arena_printf(a, "%s/%s", home, name);
    if (!c->context || !c->dir)
        return err_set(err, E_NOMEM, "out of memory");
    rc = dev_lock_directory(c->dir, lock == DEV_LOCK_CREATE, lock != DEV_LOCK_TRY, &c->dir_fd, err);
    if (rc == -E_NOT_FOUND && lock != DEV_LOCK_CREATE)
        return 0;
    return rc < 0 && rc != -E_AGAIN ? rc : read_settings(c, err);
}

int dev_cluster_save(const struct dev_cluster *c, struct err *err)
{
    CLEANUP_BUF struct buf text = {0};
    buf_init(&text, SETTINGS_MAX_BYTES);
    json_write_pretty(&text, c->settings);
    if (c->arena->failed || text.failed)
        return err_set(err, E_NOMEM, "out of memory");
    const int rc = file_write_atomic(c->dir_fd, DEV_SETTINGS_FILE, buf_str(&text), 0600, err);
    return rc < 0 ? err_wrap(err, rc, "%s", c->dir) : 0;
}

int dev_cluster_erase(struct dev_cluster *c, struct err *err)
{
    int rc = dev_stop(c->dir_fd, false, err);
    if (rc == 0 && file_exists(c->dir_fd, DEV_SETTINGS_FILE) &&
        (rc = file_rename(c->dir_fd, DEV_SETTINGS_FILE, DEV_DELETED_FILE)) < 0)
        err_set(err, -rc, "cannot rename " DEV_SETTINGS_FILE ": %s", err_text(rc));
    if (rc < 0)
        return err_wrap(err, rc, "%s", c->dir);
    struct err why = {0};
    if ((rc = dev_erase(c->dir_fd, &why)) < 0)
        return err_set(err, -rc, "%s; remove %s as root", why.text, c->dir);
    c->settings = NULL;
    return 0;
}

void dev_cluster_close(struct dev_cluster *c)
{
    if (c->dir_fd >= 0)
        host_remove_if_empty(FILE_HERE, c->dir);
    fd_close(c->dir_fd);
    c->dir_fd = -1;
}

static bool parse_number(struct str text, uint16_t *ret_port)
{
    uint64_t n;
    if (str_to_u64(text, &n) < 0 || n < 1 || n > UINT16_MAX)
        return false;
    *ret_port = (uint16_t)n;
    return true;
}

static bool parse_port(struct str text, struct dev_port *ret_port)
{
    struct str numbers, first;
    str_split(&text, '/', &numbers);
    str_split(&numbers, ':', &first);
    ret_port->udp = str_is(text, "udp");
    return (!text.p || ret_port->udp || str_is(text, "tcp")) &&
           parse_number(first, &ret_port->host) &&
           parse_number(numbers.p ? numbers : first, &ret_port->cluster);
}

int dev_parse_ports(const char *text, struct dev_ports *ret_ports, struct err *err)
{
    struct dev_ports ports = {0};
    for (struct str rest = str_of(text), one; text[0] && str_split(&rest, ',', &one);) {
        if (ports.count == DEV_PORTS_MAX)
            return err_set(err, E_LIMIT, "at most %d ports", DEV_PORTS_MAX);
        if (!parse_port(one, &ports.all[ports.count++]))
            return err_set(err, E_INVALID,
                           "'" STR_FMT "': expected [HOST-PORT:]CLUSTER-PORT[/udp], such as "
                           "8080:80; the address is always 127.0.0.1",
                           STR_ARG(one));
    }
    *ret_ports = ports;
    return 0;
}

struct access_context dev_cluster_context(const struct dev_cluster *c)
{
    struct json *ports = json_new(c->arena, JSON_ARRAY);
    json_append(c->arena, ports, json_new_i64(c->arena, json_path_i64(c->settings, "apiPort", 0)));
    for (const struct json *e = json_first(json_get(c->settings, "formerApiPorts")); e; e = e->next)
        json_append(c->arena, ports, json_clone(c->arena, e));
    return (struct access_context){c->context, ports};
}

int dev_add_context(const struct dev_cluster *c, const struct session *s, const char *path,
                    struct err *err)
{
    const struct kubeconfig *config = &s->config;
    const struct access_credential credential = {config->ca_pem, config->cert_pem, config->key_pem};
    const struct access_context context = dev_cluster_context(c);
    return access_add_context(c->arena, path, &context, config->server, &credential, err);
}

const char *dev_kubeconfig_directory(struct arena *a, const char *path)
{
    char target[PATH_MAX];
    path = realpath(path, target) ?: path;
    const char *slash = strrchr(path, '/');
    return slash ? arena_strndup(a, path, (size_t)(slash - path) + 1) : ".";
}

int dev_lock_kubeconfig(struct arena *a, const char *path, bool create, int *ret_fd,
                        struct err *err)
{
    const char *dir = dev_kubeconfig_directory(a, path);
    return dir ? dev_lock_directory(dir, create, true, ret_fd, err)
               : err_set(err, E_NOMEM, "out of memory");
}
