/* See tool.h. */
#include "drivers/boot/tool.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"

enum { LOGGED_BYTES = 32 * 1024 };

static int start(const char *const *argv, int output_fd, pid_t *ret_pid)
{
    char *const no_environment[] = {NULL};
    posix_spawn_file_actions_t actions;
    int error = posix_spawn_file_actions_init(&actions);
    if (error)
        return error;
    error = posix_spawn_file_actions_adddup2(&actions, output_fd, STDOUT_FILENO);
    if (!error)
        error = posix_spawn_file_actions_adddup2(&actions, output_fd, STDERR_FILENO);
    if (!error)
        error = posix_spawn(ret_pid, argv[0], &actions, NULL, (char *const *)argv, no_environment);
    posix_spawn_file_actions_destroy(&actions);
    return error;
}

int tool_run(const char *const *argv, struct buf *output, struct err *err)
{
    char piece[4096];
    int ends[2], status;
    pid_t pid;
    if (pipe2(ends, O_CLOEXEC) < 0)
        return err_set_errno(err, "%s", argv[0]);
    int error = start(argv, ends[1], &pid);
    close(ends[1]);
    for (ssize_t n; !error && (n = read(ends[0], piece, sizeof piece)) > 0;)
        buf_append(output, piece, (size_t)n);
    close(ends[0]);
    errno = error;
    if (error || waitpid(pid, &status, 0) < 0)
        return err_set_errno(err, "%s", argv[0]);
    if (WIFSIGNALED(status))
        return err_set(err, E_INTERNAL, "%s was killed by signal %d", argv[0], WTERMSIG(status));
    return WEXITSTATUS(status);
}

int tool_run_logged(const char *const *argv, struct err *err)
{
    CLEANUP_BUF struct buf output;
    struct str line, last = STR("no output");
    buf_init(&output, LOGGED_BYTES);
    int status = tool_run(argv, &output, err);
    for (struct str rest = buf_str(&output); str_split(&rest, '\n', &line);)
        if (str_trim(line).n) {
            last = str_trim(line);
            log_info("%s: " STR_FMT, argv[0], STR_ARG(last));
        }
    if (output.failed)
        log_info("%s: further output is not logged", argv[0]);
    if (status > 0)
        err_set(err, E_IO, "%s exited with status %d: " STR_FMT, argv[0], status, STR_ARG(last));
    return status;
}
