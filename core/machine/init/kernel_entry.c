/* See kernel_entry.h. */
#include "machine/init/kernel_entry.h"

#include <signal.h>
#include <unistd.h>

#include "kernel-glue/boot/power.h"
#include "lib/base/str.h"
#include "machine/init/init.h"

void kernel_entry_run(int argc, char **argv)
{
    if (argc > 0 && getpid() == 1 && cstr_eq(argv[0], "/init"))
        init_main();
    if (argc == 1 && cstr_eq(argv[0], POWER_OFF_PROGRAM))
        _exit(kill(1, SIGTERM) < 0);
    if (argc == 1 && cstr_eq(argv[0], POWER_REBOOT_PROGRAM))
        _exit(kill(1, SIGINT) < 0);
}
