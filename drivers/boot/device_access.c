/* See device_access.h. */
#include "drivers/boot/device_access.h"

#include <errno.h>
#include <glob.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/log.h"

/* Debian assigns the last two at installation. These are its usual ones. */
enum { ROOT = 0, DIALOUT = 20, AUDIO = 29, VIDEO = 44, RENDER = 992, KVM = 993 };

static const struct rule {
    const char *pattern;
    gid_t group;
    mode_t mode;
} rules[] = {
    {"/dev/tty[A-Z]*[0-9]", DIALOUT, 0660},
    {"/dev/dri/card*", VIDEO, 0660},
    {"/dev/dri/renderD*", RENDER, 0660},
    {"/dev/kfd", RENDER, 0660},
    {"/dev/accel/*", RENDER, 0660},
    {"/dev/video[0-9]*", VIDEO, 0660},
    {"/dev/snd/*", AUDIO, 0660},
    {"/dev/kvm", KVM, 0660},
    {"/dev/vhost-net", KVM, 0660},
    {"/dev/vhost-vsock", KVM, 0660},
    {"/dev/vsock", ROOT, 0666},
    {"/dev/vfio/vfio", ROOT, 0666},
};

static void apply(const struct rule *rule, const char *path)
{
    struct stat st;
    if (lstat(path, &st) < 0 || st.st_mode != (S_IFCHR | 0600) || st.st_uid || st.st_gid)
        return;
    if ((chown(path, 0, rule->group) < 0 || chmod(path, rule->mode) < 0) && errno != ENOENT)
        log_warn("cannot set the group and mode of %s: %s", path, strerror(errno));
}

void device_access_update(void)
{
    for (size_t n = 0; n < sizeof rules / sizeof rules[0]; n++) {
        glob_t found;
        if (glob(rules[n].pattern, 0, NULL, &found) != 0)
            continue;
        for (size_t i = 0; i < found.gl_pathc; i++)
            apply(&rules[n], found.gl_pathv[i]);
        globfree(&found);
    }
}
