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

/* One block, so that only empty files and links can reach the limit of inodes before that of bytes. */
enum { BYTES_PER_INODE = 4096 };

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

int quota_tree_begin(int dir_fd)
{
    struct fsxattr x;
    uint32_t project;
    int rc = project_of(dir_fd, &project);
    if (rc < 0)
        return rc;
    if (ioctl(dir_fd, FS_IOC_FSGETXATTR, &x) < 0)
        return -err_from_errno(errno);
    x.fsx_projid = project;
    x.fsx_xflags |= FS_XFLAG_PROJINHERIT;
    return ioctl(dir_fd, FS_IOC_FSSETXATTR, &x) < 0 ? -err_from_errno(errno) : 0;
}

int quota_tree_limit(int dir_fd, int64_t bytes)
{
    struct fsxattr x;
    struct if_dqblk limit = {.dqb_bhardlimit = ((uint64_t)bytes + 1023) / 1024,
                             .dqb_ihardlimit = ((uint64_t)bytes + BYTES_PER_INODE - 1) / BYTES_PER_INODE,
                             .dqb_valid = QIF_LIMITS};
    uint32_t project;
    int rc = project_of(dir_fd, &project);
    if (rc < 0)
        return rc;
    if (ioctl(dir_fd, FS_IOC_FSGETXATTR, &x) < 0 || x.fsx_projid != project)
        return -E_UNSUPPORTED;
    if (syscall(__NR_quotactl_fd, dir_fd, QCMD((unsigned)Q_SETQUOTA, PRJQUOTA), project, &limit) < 0)
        return errno == ESRCH || errno == ENOSYS || errno == ENOTSUP ? -E_UNSUPPORTED : -err_from_errno(errno);
    return 0;
}
