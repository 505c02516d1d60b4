/* See quota.h. Source: quotactl(2), ioctl FS_IOC_FSSETXATTR. */
#include "kernel-glue/abi/quota.h"

#include <errno.h>
#include <asm/unistd.h>
#include <linux/fs.h>
#include <linux/quota.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Never 0, which is everybody's. */
static int project_of(int dir_fd, uint32_t *ret_project)
{
    struct stat st;
    if (fstat(dir_fd, &st) < 0)
        return -err_from_errno(errno);
    uint64_t inode = (uint64_t)st.st_ino;
    uint32_t folded = (uint32_t)(inode ^ inode >> 32);
    *ret_project = folded ? folded : 1;
    return 0;
}

int quota_tree_add(int root_fd, int fd)
{
    struct fsxattr x;
    struct stat st;
    uint32_t project = 0;
    int rc = project_of(root_fd, &project);
    if (rc < 0)
        return rc;
    if (fstat(fd, &st) < 0 || ioctl(fd, FS_IOC_FSGETXATTR, &x) < 0)
        return -err_from_errno(errno);
    x.fsx_projid = project;
    if (S_ISDIR(st.st_mode))
        x.fsx_xflags |= FS_XFLAG_PROJINHERIT;
    return ioctl(fd, FS_IOC_FSSETXATTR, &x) < 0 ? -err_from_errno(errno) : 0;
}

int quota_tree_begin(int dir_fd)
{
    return quota_tree_add(dir_fd, dir_fd);
}

uint32_t quota_project(int fd)
{
    struct fsxattr x;
    return ioctl(fd, FS_IOC_FSGETXATTR, &x) == 0 ? x.fsx_projid : 0;
}

bool quota_has_project(int fd)
{
    return quota_project(fd) != 0;
}

bool quota_is_available(int fd)
{
    struct if_dqinfo info;
    return syscall(__NR_quotactl_fd, fd, QCMD((unsigned)Q_GETINFO, PRJQUOTA), 0, &info) == 0;
}

static int control_tree(int dir_fd, unsigned command, struct if_dqblk *quota)
{
    struct fsxattr x;
    uint32_t project = 0;
    int rc = project_of(dir_fd, &project);
    if (rc < 0)
        return rc;
    if (ioctl(dir_fd, FS_IOC_FSGETXATTR, &x) < 0 || x.fsx_projid != project)
        return -E_UNSUPPORTED;
    if (syscall(__NR_quotactl_fd, dir_fd, QCMD(command, PRJQUOTA), project, quota) < 0)
        return errno == ESRCH || errno == ENOSYS || errno == ENOTSUP ? -E_UNSUPPORTED : -err_from_errno(errno);
    return 0;
}

int quota_tree_limit(int dir_fd, struct quota_amount limit)
{
    struct if_dqblk quota = {.dqb_bhardlimit = ((uint64_t)limit.bytes + QIF_DQBLKSIZE - 1) / QIF_DQBLKSIZE,
                             .dqb_ihardlimit = (uint64_t)limit.inodes,
                             .dqb_valid = QIF_LIMITS};
    return control_tree(dir_fd, Q_SETQUOTA, &quota);
}

int quota_tree_read(int dir_fd, struct quota_amount *ret_used, struct quota_amount *ret_limit)
{
    struct if_dqblk quota = {0};
    int rc = control_tree(dir_fd, Q_GETQUOTA, &quota);
    if (rc < 0)
        return rc;
    *ret_used = (struct quota_amount){(int64_t)quota.dqb_curspace, (int64_t)quota.dqb_curinodes};
    *ret_limit = (struct quota_amount){(int64_t)(quota.dqb_bhardlimit * QIF_DQBLKSIZE), (int64_t)quota.dqb_ihardlimit};
    return 0;
}
