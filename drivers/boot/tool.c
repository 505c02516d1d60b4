/* See tool.h. */
#include "drivers/boot/tool.h"

#include "kernel-glue/abi/subprocess.h"
#include "lib/base/log.h"

enum { LOGGED_BYTES = 32 * 1024 };

int tool_run(const char *const *argv, struct buf *output, struct err *err)
{
    const char *const no_environment[] = {NULL};
    const struct subprocess tool = {.path = argv[0],
                                    .argv = argv,
                                    .env = no_environment,
                                    .streams = {0, SUBPROCESS_CAPTURE, SUBPROCESS_CAPTURE},
                                    .inherit_fds = true};
    return subprocess_run(&tool, output, err);
}

int tool_run_logged_into(const char *const *argv, struct buf *output, struct err *err)
{
    const size_t before = buf_len(output);
    const int status = tool_run(argv, output, err);
    const size_t added = buf_len(output) - before;
    struct str line, last = STR("no output");
    struct str rest =
        added ? str_make(buf_str(output).p + before, added < LOGGED_BYTES ? added : LOGGED_BYTES)
              : STR("");
    while (str_split(&rest, '\n', &line))
        if (str_trim(line).n) {
            last = str_trim(line);
            log_info("%s: " STR_FMT, argv[0], STR_ARG(last));
        }
    if (output->failed || added > LOGGED_BYTES)
        log_info("%s: further output is not logged", argv[0]);
    if (status > 0)
        err_set(err, E_IO, "%s exited with status %d: " STR_FMT, argv[0], status, STR_ARG(last));
    return status;
}

int tool_run_logged(const char *const *argv, struct err *err)
{
    CLEANUP_BUF struct buf output;
    buf_init(&output, LOGGED_BYTES);
    return tool_run_logged_into(argv, &output, err);
}
