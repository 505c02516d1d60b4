/* See container_command.h. */
#include "cmd/main/container_command.h"

#include <string.h>

#include "cmd/cli/args.h"
#include "cmd/cli/terminal.h"
#include "cmd/main/host.h"
#include "kernel-glue/abi/inherited.h"
#include "kernel-glue/boot/spawn.h"
#include "lib/base/mem.h"
#include "lib/port/container_image.h"
#include "machine/init/container.h"

static bool has_flag(int argc, char **argv, const char *flag)
{
    const size_t n = strlen(flag);
    for (int i = 0; i < argc; i++)
        if (strncmp(argv[i], flag, n) == 0 && (!argv[i][n] || argv[i][n] == '='))
            return true;
    return false;
}

int container_start_main(int argc, char **argv)
{
    static char start[] = "start", data[] = "--data=" CONTAINER_IMAGE_DATA_DIR,
                listen[] = "--listen=0.0.0.0:6443";
    struct err err = {0};
    if (has_flag(argc, argv, "--data"))
        return args_error("remove --data, and mount the volume at " CONTAINER_IMAGE_DATA_DIR);
    CLEANUP_FREE char **words = mem_calloc((size_t)argc + 3, sizeof *words);
    const int rc = words ? container_prepare(&err) : err_set(&err, E_NOMEM, "out of memory");
    if (rc < 0 || !words)
        return terminal_exit_status(rc, &err);
    int count = 0;
    words[count++] = data;
    if (!has_flag(argc, argv, "--listen"))
        words[count++] = listen;
    memcpy(words + count, argv, (size_t)argc * sizeof *words);
    inherited_reset(INHERITED_NODE);
    const int status =
        host_run(count + argc, words, container_deliver_kubeconfig, container_record_failures);
    if (status == 0)
        container_terminate_pods();
    if (status != HOST_AGAIN)
        return status;
    words[0] = start;
    memcpy(words + 1, argv, (size_t)argc * sizeof *words);
    return terminal_exit_status(spawn_replace_self("container", argc + 1, words, &err), &err);
}
