/* `keelson envtest`: makes the directory for KUBEBUILDER_ASSETS, and prints its path. Suites may be
 * using the directory, and other commands may be making it. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/cli/commands.h"
#include "lib/base/limits.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/port/file_link.h"

/* Each binary has its own, so that suites for different versions can run at once. */
static const char *default_directory(struct arena *a, const char *program)
{
    const char *cache = getenv("XDG_CACHE_HOME"), *home = getenv("HOME");
    const bool has_cache = cache && cache[0] == '/';
    if (!has_cache && !(home && home[0]))
        return NULL;
    return arena_printf(a, "%s%s/keelson/envtest/%016llx", has_cache ? cache : home,
                        has_cache ? "" : "/.cache",
                        (unsigned long long)str_hash_stable(str_of(program)));
}

/* Its own links are not resolved: version managers tell their programs apart by name. */
static const char *find_kubectl(struct arena *a, const char *assets)
{
    char directory[PATH_MAX];
    struct stat st;
    struct str part;
    for (struct str rest = str_of(getenv("PATH")); str_split(&rest, ':', &part);) {
        const char *entry = arena_strndup(a, part.p, part.n);
        if (!entry || !realpath(entry, directory) || cstr_eq(directory, assets))
            continue;
        const char *path = arena_printf(a, "%s/kubectl", directory);
        if (path && stat(path, &st) == 0 && S_ISREG(st.st_mode) && access(path, X_OK) == 0)
            return path;
    }
    return NULL;
}

static int make_links(struct arena *a, int fd, const char *assets, const char *program,
                      bool replace, struct err *err)
{
    const char *kubectl = find_kubectl(a, assets);
    if (!kubectl)
        fprintf(stderr,
                "keelson: kubectl is not in PATH; a suite that runs it needs TEST_ASSET_KUBECTL\n");
    int rc = file_set_link(fd, "etcd", program, replace, err);
    rc = rc ? rc : file_set_link(fd, "kube-apiserver", program, replace, err);
    rc = rc || !kubectl ? rc : file_set_link(fd, "kubectl", kubectl, replace, err);
    return rc < 0 ? err_wrap(err, rc, "%s", assets) : 0;
}

static int make_assets(struct arena *a, const char *directory, char assets[PATH_MAX],
                       struct err *err)
{
    char program[PATH_MAX];
    const bool replace = !directory; /* links elsewhere may be the user's own */
    int fd;
    if (!realpath("/proc/self/exe", program))
        return err_set_errno(err, "/proc/self/exe");
    if (!directory && !(directory = default_directory(a, program)))
        return err_set(err, E_INVALID, "HOME is not set");
    int rc = file_make_dir(FILE_HERE, directory, 0755, (uid_t)-1, &fd, err);
    if (rc < 0)
        return rc;
    rc = realpath(directory, assets) ? make_links(a, fd, assets, program, replace, err)
                                     : err_set_errno(err, "%s", directory);
    fd_close(fd);
    return rc;
}

int envtest_command(const struct args *args)
{
    const char *directory = args->flags[FLAG_DIR];
    CLEANUP_ARENA struct arena a;
    char assets[PATH_MAX];
    struct err err = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (make_assets(&a, directory, assets, &err) < 0) {
        fprintf(stderr, "keelson: %s; choose another directory with --dir\n", err.text);
        return 1;
    }
    return puts(assets) < 0;
}
