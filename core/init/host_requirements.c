/* See host_requirements.h. */
#include "init/host_requirements.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "port/file.h"

/* A kernel without modules has no such setting. */
static bool lacks_modprobe(void)
{
    char program[PATH_MAX] = "";
    size_t n;
    if (file_read(FILE_HERE, "/proc/sys/kernel/modprobe", program, sizeof program - 1, &n, NULL) <
        0)
        return false;
    program[strcspn(program, "\n")] = 0;
    return program[0] && !file_exists(FILE_HERE, program);
}

void host_requirements_report(bool with_control, bool with_node)
{
    int fd;
    if (file_open_authorities(&fd) == 0)
        close(fd);
    else
        log_warn("this host has no CA bundle, so public registries cannot be verified: install "
                 "ca-certificates");
    if (with_control && !file_exists(FILE_HERE, "/usr/share/zoneinfo"))
        log_warn("this host has no time zones, so schedules cannot name one: install tzdata");
    if (with_node && lacks_modprobe())
        log_warn("this host has no modprobe, so the kernel cannot load the modules that pods need: "
                 "install kmod");
}
