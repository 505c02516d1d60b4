/* The program: a role when init started it, init when it is process 1, else its command line. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>

#include "lib/base/sanitizer.h"
#include "lib/base/str.h"
#include "cmd/cli/cli.h"
#include "machine/init/kernel_entry.h"
#include "kernel-glue/abi/inherited.h"
#include "cmd/main/container_command.h"
#include "cmd/main/envtest_main.h"
#include "cmd/main/host.h"
#include "cmd/main/migrate_command.h"
#include "cmd/main/role_main.h"
#include "node/oci/cli.h"

#if SANITIZED
/* Looking for leaks needs ptrace, which roles have given up. */
const char *__asan_default_options(void);
const char *__asan_default_options(void)
{
    return "detect_leaks=0:abort_on_error=1";
}
#endif

static cli_command_fn *const commands[CLI_EXTERNALS] = {
    [CLI_RUN] = host_main, [CLI_CONTAINER_START] = container_start_main, [CLI_MIGRATE] = migrate_main};

int main(int argc, char **argv)
{
    /* The kernel provides these at each exec, so no system call can block or be filtered. */
    str_hash_seed((const uint8_t *)getauxval(AT_RANDOM));
    int status = role_main(argc, argv);
    if (status >= 0)
        return status;
    kernel_entry_run(argc, argv);
    if ((status = envtest_main(argc, argv)) >= 0)
        return status;
    const bool runc = argc > 0 && (cstr_eq(argv[0], "runc") || str_ends(str_of(argv[0]), STR("/runc")));
    const char *verb = runc ? "oci" : argc > 1 ? argv[1] : "";
    inherited_reset(cstr_eq(verb, "run") ? INHERITED_NODE : cstr_eq(verb, "oci") ? INHERITED_OCI_RUNTIME : INHERITED_COMMAND);
    if (runc)
        return oci_cli_main(argc - 1, argv + 1);
    /* A later --help may be meant for a program in a container. */
    if (cstr_eq(verb, "oci") && !(argc == 3 && (cstr_eq(argv[2], "--help") || cstr_eq(argv[2], "-h"))))
        return oci_cli_main(argc - 2, argv + 2);
    if (cstr_eq(verb, "--version"))
        return cli_main(commands, 1, (char *[]){argv[1] + 2});
    status = cli_main(commands, argc - 1, argv + 1);
    if (status == 2 && cstr_eq(verb, "run") && strstr(getenv("KEELSON_FLAGS") ?: "", "--data"))
        fputs("keelson: remove --data from KEELSON_FLAGS in /etc/default/keelson; to use another disk, make "
              "/var/lib/keelson a symbolic link\n", stderr);
    return status;
}
