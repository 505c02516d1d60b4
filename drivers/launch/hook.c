/* See hook.h. Input and output are files in memory: a hook that reads or writes nothing, or much,
 * blocks nobody. */
#include "drivers/launch/hook.h"

#include <sys/mman.h>
#include <unistd.h>

#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/codec/json_format.h"

const char *hook_state(struct arena *a, const char *object, const char *status, int pid)
{
    return json_format_arena(a, "{\"status\":\"%s\",\"pid\":%d,%s", status, pid, object + 1);
}

static bool enter_directory(const void *directory)
{
    return chdir(directory) == 0 || chdir("/") == 0; /* a bundle may be gone before poststop */
}

static int run(const struct container_hook *h, const char *directory, int in, int out,
               struct err *err)
{
    const char *const plain[] = {h->path, NULL};
    const struct subprocess s = {.path = h->path,
                                 .argv = h->args[0] ? h->args : plain,
                                 .env = h->env[0] ? h->env : NULL,
                                 .streams = {in, out, out},
                                 .prepare = enter_directory,
                                 .ctx = directory};
    struct err why = {0};
    char text[320];
    pid_t pid;
    int status = subprocess_start(&s, &pid, err);
    if (status < 0 || (status = subprocess_wait(pid, "it", h->timeout_s, &why)) == 0)
        return status;
    const ssize_t n = pread(out, text, sizeof text, 0);
    const struct str output = str_trim(str_make(text, n > 0 ? (size_t)n : 0));
    return err_set(err, why.code, "%s%s" STR_FMT, why.text, output.n ? ": " : "", STR_ARG(output));
}

int hook_run(const struct container_hook *h, const char *directory, struct str input,
             struct err *err)
{
    int in = -1, out = memfd_create("output", MFD_CLOEXEC), rc;
    if (out < 0 || process_sealed_memory("state", input.p, input.n, false, &in) < 0 ||
        lseek(in, 0, SEEK_SET) < 0)
        rc = err_set_errno(err, "start");
    else
        rc = run(h, directory, in, out, err);
    close(in);
    close(out);
    return rc < 0 ? err_wrap(err, rc, "error running %s (%s)", h->name, h->path) : 0;
}
