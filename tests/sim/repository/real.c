/* See real.h. */
#include "tests/sim/repository/real.h"

#include <sched.h>
#include <sys/inotify.h>
#include <sys/mount.h>
#include <unistd.h>

#include "kernel-glue/abi/subprocess.h"
#include "lib/base/assert.h"
#include "lib/codec/restic_output.h"
#include "machine/init/operations/operations.h"
#include "machine/init/operations/restic.h"
#include "tests/sim/world/simulation.h"

/* What `restic init` has written, except that the key is derived at the lowest cost of scrypt. */
#define PASSWORD "secret"
#define KEY_ID   "c8a1ce75d59ae81eb9332e3a9245a8f7d4cf4ee1feddcb1f25a7f8f8362209be"
#define KEY                                                                                       \
    "{\"kdf\":\"scrypt\",\"N\":2,\"r\":1,\"p\":1,\"salt\":\"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA" \
    "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA==\",\"data\":\"3Iww8t5iDVPAT8ItBYbhUli5"  \
    "Rkq5NJyplaBUp6TtBnVGEq+3cUqGWb5gZjYUWGm0tY4OSKIADayXno1oNJ0bsBmDHK1/ub86PPmsp4Mh7WbBY4daR3"  \
    "Xc/9rQX3tHyUqWeoJXDiM/ZtLG/FEZ8Q/OdTFAHStKs035KwYRylC1+ay7kEvjT42HUKFf+LmGvJnUAjWOHqPdbAe0"  \
    "i/ViFUaTAg==\"}"
#define CONFIG                                                                                   \
    "cpNorA283IANJysLrfAmAvaxW8fKnripgXWe7LmQJx6y4QMhdfq+OsYwDaEWxrRPmJIKuv1+pjHbci0tUz8QKcJUQU" \
    "ZAuRa2zJwOS+OiOhRoLhYqzxCY79BH93SE0TcBPX7XFbVCv4NCrnNrp/m1pClFwW0bAHFJ7Mnrj8gnRwL5pBMGmTlI" \
    "xlVVNTE0y8Na51MgYQwAIbyxKR4="

enum { MAX_OUTPUT_BYTES = 8 << 20, EVENT_BYTES = 64 * 1024, MEMORY_MIB = 512 };

static const char root[] = "/tmp"; /* of this process alone */

/* In the root directory. Returns the output. */
static const char *shell(const char *script)
{
    CLEANUP_BUF struct buf output;
    struct err err = {0};
    const char *const argv[] = {"sh", "-ec", sim_text("cd %s; %s", root, script), NULL};
    const struct subprocess s = {.argv = argv,
                                 .streams = {SUBPROCESS_NULL, SUBPROCESS_CAPTURE, STDERR_FILENO}};
    buf_init(&output, MAX_OUTPUT_BYTES);
    if (subprocess_run(&s, &output, &err) != 0)
        sim_fail("%s: %s", script, err.text);
    return arena_str(&sim.arena, buf_str(&output)).p;
}

void real_create(void)
{
    if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0 ||
        mount("tmpfs", root, "tmpfs", 0, NULL) < 0)
        sim_fail("cannot mount a private %s", root);
    shell(
        "mkdir -p data/volumes target/node; cd target/node; mkdir data index keys locks snapshots;"
        "printf %s '" KEY "' >keys/" KEY_ID "; echo " CONFIG " | base64 -d >config");
}

const char *real_volume_path(const char *name)
{
    shell(sim_text("mkdir -p data/volumes/%s", name));
    return sim_text("%s/data/volumes/%s", root, name);
}

void real_write_rows(const char *directory, const char *rows)
{
    shell(sim_text("printf %%s '%s' >%s/rows", rows, directory));
}

const char *real_read_rows(const char *directory)
{
    return shell(sim_text("cat %s/rows", directory));
}

static void read_changes(int fd, struct changes *changes)
{
    _Alignas(struct inotify_event) char events[EVENT_BYTES];
    const ssize_t size = read(fd, events, sizeof events);
    changes->count = 0;
    for (ssize_t at = 0; at < size;) {
        const struct inotify_event *e = (const struct inotify_event *)(events + at);
        at += (ssize_t)(sizeof *e + e->len);
        if (!e->len || !restic_is_snapshot_id(str_of(e->name)))
            continue;
        ASSERT(changes->count < MAX_CHANGES);
        changes->at[changes->count++] =
            (struct change){sim_text("%s", e->name), !(e->mask & IN_DELETE)};
    }
}

const struct json *real_run(struct json *job, struct changes *ret_changes)
{
    struct arena *a = &sim.arena;
    struct err err = {0};
    struct operation_call call = {.arena = a,
                                  .arguments = job,
                                  .input_fd = -1,
                                  .data_dir = sim_text("%s/data", root),
                                  .result = json_new(a, JSON_OBJECT),
                                  .output_fd = -1};
    json_set_cstr(a, job, "node", "node1");
    json_set_i64(a, job, "memoryMiB", MEMORY_MIB);
    json_set_cstr(a, job, "hostPath", sim_text("%s/target", root));
    json_set_path(a, job, "secrets.directory", json_new_cstr(a, "node"));
    json_set_path(a, job, "secrets.password", json_new_cstr(a, PASSWORD));
    shell("rm -rf before; cp -al target/node before");
    const int fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    if (inotify_add_watch(fd, sim_text("%s/target/node/snapshots", root),
                          IN_CREATE | IN_MOVED_TO | IN_DELETE) < 0)
        sim_fail("cannot watch the snapshots");
    if (operation_restic(&call, &err) < 0)
        sim_fail("%s fails: %s", json_path_cstr(job, "action"), err.text);
    read_changes(fd, ret_changes);
    close(fd);
    return call.result;
}

/* restic writes data before its snapshot, and removes it afterwards. */
void real_cut(const struct changes *changes, size_t count)
{
    const char *script = "cd target/node; cp -alf ../../before/. .";
    for (size_t i = 0; i < changes->count; i++)
        if (changes->at[i].written ? i >= count : i < count)
            script = sim_text("%s; rm snapshots/%s", script, changes->at[i].id);
    shell(script);
}

const struct json *real_snapshots(void)
{
    struct json *snapshots;
    const char *text = shell("RESTIC_PASSWORD=" PASSWORD
                             " restic snapshots --repo target/node --json --no-lock --no-cache");
    if (json_parse(&sim.arena, str_of(text), NULL, &snapshots, NULL) < 0)
        sim_fail("restic lists: %s", text);
    return snapshots;
}
