/* See log_links.h. */
#include "drivers/runtime/log_links.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "drivers/host/published_dir.h"
#include "kernel-glue/abi/path.h"

static const char pods[] = "/var/log/pods/";

/* ---- where others look ---- */

/* Shows the directory at that place of the machine. The last node that starts on a machine has it. */
static void show(int dir, const char *place)
{
    published_dir_detach_stale(dir, place);
    const int rc = published_dir_mount(dir, place, true);
    if (rc < 0)
        log_warn("log shippers find no logs in %s: %s", place, err_text(rc));
}

/* ---- links ---- */

/* Calls fn with each name; what it removes on the way is no matter. */
static void each(int links_dir, void (*fn)(int links_dir, const char *name, void *ctx), void *ctx)
{
    int fd = openat(links_dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *d = fd >= 0 ? fdopendir(fd) : NULL;
    struct dirent *e;
    while (d && (e = readdir(d)))
        if (e->d_name[0] != '.')
            fn(links_dir, e->d_name, ctx);
    if (d)
        closedir(d);
    else if (fd >= 0)
        close(fd);
}

static void remove_dangling(int links_dir, const char *name, void *ctx)
{
    const int *logs_dir = ctx;
    char target[PATH_MAX];
    ssize_t n = readlinkat(links_dir, name, target, sizeof target - 1);
    if (n < 0)
        return;
    target[n] = 0;
    if (!str_starts(str_of(target), str_of(pods)) ||
        faccessat(*logs_dir, target + sizeof pods - 1, F_OK, AT_SYMLINK_NOFOLLOW) < 0)
        unlinkat(links_dir, name, 0);
}

int log_links_open(const char *data_dir, int logs_dir, bool shown)
{
    char path[PATH_MAX];
    int at, links = -1, root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
    STR_MUST_FORMAT(path, sizeof path, "%s/logs/containers", data_dir);
    if (root >= 0 && path_make_dirs(root, path, 0755, 0, 0, &at) == 0) {
        links = openat(at, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        close(at);
    }
    if (root >= 0)
        close(root);
    if (links < 0) {
        log_warn("log shippers find no logs: %s cannot be created", path);
        return -1;
    }
    if (shown) {
        show(logs_dir, "/var/log/pods");
        show(links, "/var/log/containers");
    }
    each(links, remove_dangling, &logs_dir);
    return links;
}

void log_links_add(int links_dir, const struct task *c)
{
    char name[NAME_MAX + 1], end[ENGINE_UID_BYTES + 8], target[PATH_MAX];
    STR_MUST_FORMAT(end, sizeof end, "-%s.log", c->id);
    int room = (int)(sizeof name - 1 - strlen(end));
    /* As upstream's, the link's name is cut so that the container's id still fits. */
    if (!str_format(name, (size_t)room + 1, "%s_%s_%s", c->pod->name, c->pod->namespace, c->name))
        log_debug("the name of the log link of container %s is cut", c->id);
    STR_MUST_FIT(str_append(name, sizeof name, "%s", end));
    if (!str_format(target, sizeof target, "%s%s", pods, c->log_path)) {
        log_warn("the log path of container %s is too long for a link", c->id);
        return;
    }
    if (links_dir >= 0 && symlinkat(target, links_dir, name) < 0 && errno != EEXIST)
        log_warn("the log of container %s has no link in /var/log/containers: %s", c->id, err_text(err_from_errno(errno)));
}

static void remove_its(int links_dir, const char *name, void *ctx)
{
    char end[ENGINE_UID_BYTES + 8];
    STR_MUST_FORMAT(end, sizeof end, "-%s.log", (const char *)ctx);
    if (str_ends(str_of(name), str_of(end)))
        unlinkat(links_dir, name, 0);
}

void log_links_remove(int links_dir, const char *container_id)
{
    char id[ENGINE_UID_BYTES];
    STR_MUST_COPY(id, sizeof id, str_of(container_id));
    if (links_dir >= 0)
        each(links_dir, remove_its, id);
}
