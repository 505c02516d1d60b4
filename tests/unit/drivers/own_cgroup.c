/* See own_cgroup.h. */
#include "own_cgroup.h"

#include <ftw.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"

static const char *root;
static char path[80];
static pid_t owner;

static void require(int rc)
{
    if (rc) {
        perror(path);
        abort();
    }
}

static int remove_directory(const char *name, const struct stat *st, int type, struct FTW *walk)
{
    (void)st, (void)walk;
    return type == FTW_DP ? rmdir(name) : 0;
}

static void remove_tree(void)
{
    if (getpid() != owner)
        return;
    require(umount2(root, MNT_DETACH));
    require(nftw(path, remove_directory, 8, FTW_DEPTH | FTW_PHYS));
}

void own_cgroup_root(void)
{
    root =
        access("/sys/fs/cgroup/cgroup.procs", F_OK) ? "/sys/fs/cgroup/unified" : "/sys/fs/cgroup";
    owner = getpid();
    STR_MUST_FORMAT(path, sizeof path, "%s/keelson-engine-%d", root, (int)owner);
    require(unshare(CLONE_NEWNS));
    require(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL));
    require(mkdir(path, 0755));
    require(mount(path, root, NULL, MS_BIND, NULL));
    require(atexit(remove_tree));
}
