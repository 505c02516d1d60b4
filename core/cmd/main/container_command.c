/* See container_command.h. */
#include "cmd/main/container_command.h"

#include <string.h>

#include "cmd/cli/terminal.h"
#include "cmd/main/host.h"
#include "kernel-glue/abi/inherited.h"
#include "kernel-glue/boot/spawn.h"
#include "lib/base/mem.h"
#include "lib/port/container_image.h"
#include "machine/init/container.h"

int container_start_main(const struct args *a)
{
    static char start[] = "start";
    struct args run = *a;
    struct err err = {0};
    if (a->flags[FLAG_DATA])
        return args_error(a, "remove --data, and mount the volume at " CONTAINER_IMAGE_DATA_DIR);
    CLEANUP_FREE char **words = mem_calloc((size_t)a->argc + 2, sizeof *words);
    const int rc = words ? container_prepare(&err) : err_set(&err, E_NOMEM, "out of memory");
    if (rc < 0 || !words)
        return terminal_exit_status(rc, &err);
    run.flags[FLAG_DATA] = CONTAINER_IMAGE_DATA_DIR;
    run.flags[FLAG_LISTEN] = a->flags[FLAG_LISTEN] ?: "0.0.0.0:6443";
    inherited_reset(INHERITED_NODE);
    const int status = host_run(&run, container_deliver_kubeconfig, container_record_failures);
    if (status == 0)
        container_terminate_pods();
    if (status != HOST_AGAIN)
        return status;
    words[0] = start;
    memcpy(words + 1, a->argv, (size_t)a->argc * sizeof *words);
    return terminal_exit_status(spawn_replace_self("container", a->argc + 1, words, &err), &err);
}
