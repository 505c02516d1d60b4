/*
 * `keelson uninstall`. It stops at the first step that fails and can be run again, so the program
 * itself goes last.
 */
#include <unistd.h>

#include "cmd/cli/args.h"
#include "cmd/cli/commands.h"
#include "cmd/cli/host.h"
#include "cmd/cli/terminal.h"
#include "controlplane/keys/disk_key.h"
#include "controlplane/store/backup/restore.h"
#include "lib/ipc/own_address.h"
#include "lib/ipc/role.h"
#include "lib/port/file.h"
#include "lib/port/host_cleanup.h"
#include "lib/port/replica.h"
#include "lib/port/stored_format.h"
#include "machine/config/config_sources.h"

#define UNIT_BELOW_PREFIX "/lib/systemd/system/keelson.service"

enum { ARENA_BYTES = 16 * 1024 * 1024 };

/* What Keelson creates in the data directory, besides the directories of its processes. */
static const char *const data_entries[] = {"admin.kubeconfig",
                                           CONFIG_STORED_DIR,
                                           "images",
                                           "volumes",
                                           REPLICA_MOUNTS,
                                           "logs",
                                           "run",
                                           "kubelet",
                                           "cni",
                                           "restic",
                                           RESTORE_PENDING_FILE,
                                           DISK_KEY_DIR,
                                           CLUSTER_NET_FILE,
                                           NODE_NAME_FILE,
                                           NODE_IPS_FILE,
                                           API_PORT_SHARED_FILE,
                                           NODE_INTERFACE_FILE};
/* The administrator's files are in these. */
static const char *const profile_directories[] = {"seccomp", "apparmor"};
/* These identify a data directory, so they go last. */
static const char *const last_entries[] = {"store", "keys", "pods", "node"};
/* What image/package/install puts below the prefix. */
static const char *const installed_files[] = {UNIT_BELOW_PREFIX,
                                              "/share/man/man1/keelson.1.gz",
                                              "/share/man/man1/kubectl-keelson.1.gz",
                                              "/share/bash-completion/completions/keelson",
                                              "/share/zsh/site-functions/_keelson",
                                              "/share/zsh/vendor-completions/_keelson",
                                              "/share/fish/vendor_completions.d/keelson.fish",
                                              "/share/doc/keelson",
                                              "/share/man/man1/keelson-pasta.1.gz",
                                              "/bin/keelson-pasta",
                                              "/bin/kubectl-keelson",
                                              "/bin/keelson"};

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static bool is_listed(const char *name, const char *const *list, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (cstr_eq(name, list[i]))
            return true;
    return false;
}

/* What an interrupted file_write_atomic leaves. */
static bool is_temporary_file(struct str name)
{
    for (size_t i = 0; i < COUNT(data_entries) && str_ends(name, STR(".new")); i++)
        if (str_is(str_make(name.p, name.n - strlen(".new")), data_entries[i]))
            return true;
    return false;
}

static bool is_data(const char *name)
{
    for (int id = 1; id < ROLE__COUNT; id++) {
        const struct role *role = role_get((enum role_id)id);
        if (role && cstr_eq(role->dir, name))
            return true;
    }
    return is_listed(name, data_entries, COUNT(data_entries)) || is_temporary_file(str_of(name)) ||
           str_starts(str_of(name), STR(RESTORE_FORMER_PREFIX)) ||
           str_starts(str_of(name), STR(STORED_FORMAT_FILE_PREFIX));
}

static bool is_named(const char *names, struct str volume)
{
    for (struct str rest = str_of(names), name; str_split(&rest, ',', &name);)
        if (str_eq(name, volume))
            return true;
    return false;
}

/* Without the API, any copy of a replicated volume may be its last current one. */
static int check_copies(const struct host_node *node, const char *erase, struct err *err)
{
    CLEANUP_BUF struct buf names = {0};
    int fd = -1, rc = 0;
    if (!file_exists(node->data_fd, "volumes") ||
        (rc = file_open_dir(node->data_fd, "volumes", &fd, err)) < 0)
        return rc;
    buf_init(&names, ARENA_BYTES);
    rc = host_list_directory(fd, &names, err);
    bool found = false;
    for (struct str rest = buf_str(&names), name;
         rc == 0 && rest.n && str_split(&rest, 0, &name);) {
        if (strchr(name.p, '+') || is_named(erase, name) || !host_is_replica(fd, name.p))
            continue;
        terminal_line(stderr, "%s has a copy of the replicated volume %s.", node->data_dir, name.p);
        found = true;
    }
    close(fd);
    return found
               ? err_set(
                     err, E_CONFLICT,
                     "these may be the last current copies. If kubectl get replicatedvolumes shows "
                     "others, or to lose their data, name each with --erase-volumes NAME,...")
               : rc;
}

static int delete_data(const struct host_node *node, struct err *err)
{
    CLEANUP_BUF struct buf names = {0};
    const int fd = node->data_fd;
    buf_init(&names, ARENA_BYTES);
    int rc = host_list_directory(fd, &names, err);
    for (struct str rest = buf_str(&names), name; rc == 0 && rest.n && str_split(&rest, 0, &name);)
        if (is_listed(name.p, profile_directories, COUNT(profile_directories)))
            host_remove_if_empty(fd, name.p);
        else if (is_data(name.p) && !is_listed(name.p, last_entries, COUNT(last_entries)))
            rc = host_remove_path(fd, name.p, err);
    for (size_t i = 0; i < COUNT(last_entries) && rc == 0; i++)
        rc = host_remove_path(fd, last_entries[i], err);
    buf_clear(&names);
    if (rc < 0 || (rc = host_list_directory(fd, &names, err)) < 0)
        return err_wrap(err, rc, "%s", node->data_dir);
    host_remove_if_empty(FILE_HERE, node->data_dir);
    terminal_line(stdout, "Deleted the data in %s.", node->data_dir);
    for (struct str rest = buf_str(&names), name; rest.n && str_split(&rest, 0, &name);)
        terminal_line(stdout, "Kept %s/%s, which Keelson did not create.", node->data_dir, name.p);
    return 0;
}

/* Files in /usr belong to the package manager. */
static int remove_program(struct arena *a, const char *unit_file, struct err *err)
{
    struct str prefix = str_of(unit_file);
    if (!str_ends(prefix, STR(UNIT_BELOW_PREFIX))) {
        terminal_line(stdout, "Kept %s and the program: make install did not put it there.",
                      unit_file);
        return 0;
    }
    prefix.n -= strlen(UNIT_BELOW_PREFIX);
    if (!prefix.n || str_is(prefix, "/usr")) {
        terminal_line(stdout, "To remove the package, run: apt purge keelson");
        return 0;
    }
    for (size_t i = 0; i < COUNT(installed_files); i++) {
        const char *path = arena_printf(a, STR_FMT "%s", STR_ARG(prefix), installed_files[i]);
        const int rc =
            path ? host_remove_path(FILE_HERE, path, err) : err_set(err, E_NOMEM, "out of memory");
        if (rc < 0)
            return rc;
    }
    terminal_line(stdout, "Removed the service, the program and the manual from " STR_FMT ".",
                  STR_ARG(prefix));
    return host_systemctl("daemon-reload", false, err);
}

static int uninstall(struct arena *a, const struct host_node *node, bool delete, bool yes,
                     struct err *err)
{
    int rc =
        terminal_confirm(yes, delete ? "delete" : NULL, err,
                         "Keelson and its pods will be removed from this host. %s %s.",
                         delete ? "The cluster's state and all local volumes will be DELETED from"
                                : "The data stays in",
                         node->data_dir);
    if (rc < 0 || (node->has_service && (rc = host_systemctl("disable", true, err)) < 0) ||
        (rc = host_node_stop(node, err)) < 0 ||
        (node->data_fd >= 0 && delete && (rc = delete_data(node, err)) < 0))
        return rc;
    if (node->data_fd >= 0 && !delete)
        terminal_line(stdout, "Kept the data in %s.", node->data_dir);
    if (node->config_file[0] && file_exists(FILE_HERE, node->config_file))
        terminal_line(stdout, "Kept %s, which may have the passphrase of your backups.",
                      node->config_file);
    return node->has_service ? remove_program(a, node->unit_file, err) : 0;
}

int uninstall_main(const struct args *args)
{
    CLEANUP_ARENA struct arena a = {0};
    const char *data_dir = args->flags[FLAG_DATA], *erase = args->flags[FLAG_ERASE_VOLUMES];
    const bool delete = args->flags[FLAG_DELETE_DATA], yes = args->flags[FLAG_YES];
    struct host_node node = {.data_fd = -1};
    struct err err = {0};
    arena_init(&a, ARENA_BYTES);
    int rc = host_node_open(&a, "uninstall", data_dir, &node, &err);
    if (rc == 0 && delete && node.data_fd >= 0)
        rc = check_copies(&node, erase ? erase : "", &err);
    if (rc == 0)
        rc = uninstall(&a, &node, delete, yes, &err);
    if (node.data_fd >= 0)
        close(node.data_fd);
    return terminal_exit_status(rc, &err);
}
