/* See host.h. */
#include "cmd/cli/host.h"

#include <stdlib.h>
#include <unistd.h>

#include "cmd/cli/input.h"
#include "cmd/cli/terminal.h"
#include "controlplane/store/backup/restore.h"
#include "lib/ipc/cluster_net.h"
#include "lib/port/file.h"
#include "lib/port/host_cleanup.h"
#include "lib/port/workstation.h"

#define UNIT             "keelson.service"
#define DEFAULT_DATA_DIR "/var/lib/keelson"

enum { OUTPUT_MAX_BYTES = 1024 * 1024, POD_GRACE_MS = 10 * 1000 };

static int run_systemctl(const char *const *argv, struct buf *out, struct err *err)
{
    buf_init(out, OUTPUT_MAX_BYTES);
    const int rc = workstation_run(&(struct workstation_program){.argv = argv}, out, err);
    return rc < 0 ? err_wrap(err, rc, "systemctl %s", argv[1]) : 0;
}

int host_systemctl(const char *verb, bool unit, struct err *err)
{
    CLEANUP_BUF struct buf out = {0};
    const char *const argv[] = {"systemctl", verb, "--quiet", unit ? UNIT : NULL, NULL};
    return run_systemctl(argv, &out, err);
}

/* What follows the first `prefix`, up to one of `ends`. */
static const char *value_after(struct arena *a, const char *text, const char *prefix,
                               const char *ends)
{
    const char *at = strstr(text, prefix);
    const char *value =
        at ? arena_strndup(a, at + strlen(prefix), strcspn(at + strlen(prefix), ends)) : NULL;
    return value ? value : "";
}

static const char *flag_value(struct arena *a, const char *text, const char *spaced,
                              const char *joined)
{
    return value_after(a, text, strstr(text, spaced) ? spaced : joined, " \n");
}

static int read_service(struct arena *a, struct host_node *service, struct err *err)
{
    CLEANUP_BUF struct buf out = {0};
    const char *const argv[] = {"systemctl", "show", "--property=ExecStart,FragmentPath", UNIT,
                                NULL};
    const int rc =
        file_exists(FILE_HERE, "/run/systemd/system") ? run_systemctl(argv, &out, err) : 0;
    const char *text = buf_len(&out) ? buf_cstr(&out) : "";
    service->unit_file = value_after(a, text, "FragmentPath=", "\n");
    service->data_dir = flag_value(a, text, " --data ", " --data=");
    service->config_file = flag_value(a, text, " --config ", " --config=");
    return rc;
}

static bool is_appliance(struct arena *a)
{
    struct str text;
    if (input_read(a, "/etc/os-release", OUTPUT_MAX_BYTES, &text, NULL) < 0)
        return false;
    for (struct str line; str_split(&text, '\n', &line);)
        if (str_is(line, "ID=keelson"))
            return true;
    return false;
}

static bool is_data_directory(int fd)
{
    CLEANUP_BUF struct buf names = {0};
    buf_init(&names, OUTPUT_MAX_BYTES);
    return (file_exists(fd, "keys") && file_exists(fd, "store")) ||
           (file_exists(fd, "node") && file_exists(fd, "pods")) ||
           file_exists(fd, RESTORE_PENDING_FILE) ||
           (host_list_directory(fd, &names, NULL) == 0 && !buf_len(&names));
}

static bool same_directory(const char *a, const char *b)
{
    char real_a[PATH_MAX], real_b[PATH_MAX];
    return cstr_eq(a, b) || (realpath(a, real_a) && realpath(b, real_b) && cstr_eq(real_a, real_b));
}

int host_node_open(struct arena *a, const char *command, const char *data_dir,
                   struct host_node *ret_node, struct err *err)
{
    struct host_node service, node = {.data_fd = -1, .config_file = "", .unit_file = ""};
    if (is_appliance(a))
        return err_set(err, E_UNSUPPORTED, "%s does not apply to the appliance: see keelson reset",
                       command);
    if (geteuid() != 0)
        return err_set(err, E_PERM, "%s requires root", command);
    int rc = read_service(a, &service, err);
    if (rc < 0)
        return rc;
    const char *usual = service.data_dir[0] ? service.data_dir : DEFAULT_DATA_DIR;
    node.usual_dir = usual;
    node.data_dir = data_dir ? data_dir : usual;
    const bool is_usual = same_directory(node.data_dir, usual);
    if (service.unit_file[0] && is_usual) {
        node.has_service = true;
        node.config_file = service.config_file;
        node.unit_file = service.unit_file;
    }
    rc = file_open_dir(FILE_HERE, node.data_dir, &node.data_fd, err);
    if (rc == -E_NOT_FOUND && file_time(FILE_HERE, node.data_dir)) /* it does not follow links */
        return err_set(err, E_NOT_FOUND,
                       "%s is a link to a missing directory: mount its disk, or remove the link",
                       node.data_dir);
    if (rc < 0 && (rc != -E_NOT_FOUND || !is_usual))
        return rc;
    /* The service's directory is Keelson's even if it has never got far. */
    if (rc == 0 && !node.has_service && !is_data_directory(node.data_fd)) {
        close(node.data_fd);
        return err_set(err, E_INVALID, "%s is not a data directory of Keelson", node.data_dir);
    }
    *ret_node = node;
    return 0;
}

static int remove_pods(const struct host_node *node, struct err *err)
{
    int fd = -1;
    const bool runs =
        file_open_dir(FILE_HERE, node->usual_dir, &fd, NULL) == 0 && host_find_supervisor(fd);
    const int rc = host_remove_pods(node->data_fd, runs ? fd : -1, POD_GRACE_MS, err);
    if (fd >= 0)
        close(fd);
    return rc;
}

int host_node_stop(const struct host_node *node, struct err *err)
{
    const struct cluster_net cluster = cluster_net_stored(node->data_dir);
    const struct net_addr dns = cluster_net_dns(&cluster);
    const int fd = node->data_fd;
    int rc = node->has_service ? host_systemctl("stop", true, err) : 0;
    if (rc < 0)
        return rc;
    if (node->has_service)
        terminal_line(stdout, "Stopped " UNIT ".");
    pid_t pid = fd < 0 ? 0 : host_find_supervisor(fd);
    if (pid)
        return err_set(err, E_BUSY, "keelson run uses %s as process %d: stop it first",
                       node->data_dir, (int)pid);
    if (fd >= 0 && host_data_dir_is_locked(fd))
        return err_set(err, E_BUSY, "a running Keelson uses %s: stop it first", node->data_dir);
    if (fd >= 0 && !file_exists(fd, "pods")) /* only a control plane ran here */
        return 0;
    if ((rc = host_remove_replicas(true, err)) < 0)
        return rc;
    const int pods = fd < 0 ? 0 : remove_pods(node, err);
    if (pods < 0 || (rc = host_remove_replicas(false, err)) < 0 ||
        (fd >= 0 && (rc = host_remove_mounts(fd, err)) < 0))
        return pods < 0 ? pods : rc;
    if (fd < 0)
        terminal_line(stdout, "%s is missing. If it had running pods, reboot to stop them.",
                      node->data_dir);
    else
        terminal_line(stdout, "Removed %d pod%s, with their cgroups and mounts.", pods,
                      pods == 1 ? "" : "s");
    if ((pid = host_find_runtime()))
        terminal_line(stdout, "Kept the pod network: another node uses it (process %d).", (int)pid);
    else if ((rc = host_remove_network(&dns, err)) == 0)
        terminal_line(stdout, "Removed Keelson's interfaces, routes and nftables rules.");
    return rc;
}
