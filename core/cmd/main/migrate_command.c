/* See migrate_command.h. */
#include "cmd/main/migrate_command.h"

#include <limits.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "drivers/boot/sysfs.h"
#include "drivers/install/raw_disk.h"
#include "drivers/install/running_node.h"
#include "lib/base/arena.h"
#include "lib/base/str_buffer.h"
#include "lib/port/disk_layout.h"
#include "lib/port/file.h"
#include "machine/install/migration.h"

enum { ARENA_BYTES = 4 * MIGRATION_FILE_MAX_BYTES };

struct request {
    const char *disk, *from, *attempt;
    bool node, dry_run;
};

static int read_file(struct arena *a, const char *path, struct str *ret_content, struct err *err)
{
    int fd, rc = file_open_nonblocking(FILE_HERE, path, &fd, err);
    if (rc < 0)
        return err_wrap(err, rc, "--from must name a directory made by image/mkmigration");
    off_t size = lseek(fd, 0, SEEK_END);
    char *p =
        size >= 0 && size < MIGRATION_FILE_MAX_BYTES ? arena_alloc(a, (size_t)size + 2) : NULL;
    size_t n = 0;
    rc = p ? file_read_fd(fd, p, (size_t)size + 2, &n, err)
           : err_set(err, E_TOO_LARGE, "it is not a file of less than 64 MiB");
    close(fd);
    *ret_content = str_make(p, n);
    return rc < 0 ? err_wrap(err, rc, "%s", path) : 0;
}

static int read_release(struct arena *a, const char *from, struct migration_files *files,
                        struct err *err)
{
    char path[PATH_MAX];
    const char *program = *sysfs_list(a, "/proc/self/exe");
    struct str dir = from      ? str_of(from)
                     : program ? str_make(program, (size_t)(sysfs_name(program) - program) - 1)
                               : STR(".");
    int rc = 0;
    for (int i = 0; i < MIGRATION_FILE__COUNT && rc == 0; i++) {
        if (!str_format(path, sizeof path, STR_FMT "/%s", STR_ARG(dir),
                        migration_file_name((enum migration_file)i)))
            return err_set(err, E_LIMIT, "the path of the directory is too long");
        rc = read_file(a, path, &files->content[i], err);
    }
    return rc < 0 ? rc : migration_files_verify(files, err);
}

/* Returns 1 if it has changed the disk. */
static int migrate(const struct request *r, const struct running_node *node, struct migration *m,
                   struct err *err)
{
    CLEANUP_RAW_DISK struct raw_disk disk;
    struct gpt_partition esp;
    int rc = raw_disk_open(&disk, node ? node->disk : r->disk,
                           node ? RAW_DISK_WRITE : RAW_DISK_EXCLUSIVE, err);
    m->disk = &disk.io;
    if (rc == 0 && node && (rc = gpt_read(m->disk, &m->table, err)) == 0)
        rc = running_node_lock_partition(node, gpt_find(&m->table, PARTITION_ESP, &esp), err);
    if (rc < 0 || (rc = migration_check(m, err)) < 0)
        return rc;
    if (m->state == MIGRATION_DONE) {
        puts("Nothing to do: the disk has boot slots. Upgrade it through the API.");
        return 0;
    }
    if (m->state == MIGRATION_FAILED_BEFORE)
        puts("An earlier migration was not confirmed.");
    if (m->state != MIGRATION_PENDING && r->dry_run) {
        printf("The disk can be migrated to %s. Nothing was written.\n", m->files->version);
        return 0;
    }
    if (m->state != MIGRATION_PENDING && (rc = migration_apply(m, err)) < 0)
        return err_wrap(err, rc, "the disk still boots, and the migration can be repeated");
    printf("The next boot tries %s, and falls back to the old release if that fails.\n",
           m->files->version);
    return m->state != MIGRATION_PENDING;
}

static int run(const struct request *r, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct migration_files files = {0};
    struct running_node node = {0};
    struct migration m = {.files = &files,
                          .attempt = r->attempt,
                          .state_free_bytes = r->node ? &node.state_free_bytes : NULL,
                          .now_s = (int64_t)time(NULL)};
    arena_init(&a, ARENA_BYTES);
    int rc = r->node ? running_node_find(&node, err) : 0;
    if (rc == 0 && node.has_slots) {
        puts("Nothing to do: the node has boot slots. Upgrade it through the API.");
        return 0;
    }
    if (rc < 0 || (rc = read_release(&a, r->from, &files, err)) < 0)
        return rc;
    if ((rc = migrate(r, r->node ? &node : NULL, &m, err)) < 0)
        return err_wrap(err, rc, "%s", r->node ? "the node's disk" : r->disk);
    if (rc == 0 || !r->node)
        return 0;
    puts("Restarting the node.");
    fflush(stdout);
    return running_node_restart(err);
}

int migrate_main(const struct args *a)
{
    const struct request r = {.disk = a->words[0],
                              .from = a->flags[FLAG_FROM],
                              .attempt = a->flags[FLAG_ATTEMPT],
                              .node = a->flags[FLAG_NODE],
                              .dry_run = a->flags[FLAG_DRY_RUN]};
    struct err err = {0};
    if (r.node == (r.disk != NULL))
        return args_error(a, "migrate needs either a disk, a disk image or --node");
    if (r.attempt && (!r.attempt[0] || strlen(r.attempt) > NAME_MAX))
        return args_error(a, "--attempt needs an ID of 1 to %d characters", NAME_MAX);
    if (run(&r, &err) == 0)
        return 0;
    fprintf(stderr, "keelson: %s\n", err.text);
    return 1;
}
