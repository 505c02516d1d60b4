/* See shutdown_record.h. */
#include "drivers/boot/shutdown_record.h"

#include <inttypes.h>
#include <stdio.h>

#include "kernel-glue/abi/path.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

#define RECORD  "boot-record"
#define UNCLEAN "unclean-shutdown"
#define NONE    "-"

enum { TEXT_BYTES = 128, RUNNING = 'r', SHUT_DOWN = 's' };

/* The words of the file. It is never removed, so a full disk still has room for it. */
struct record {
    char state;
    char boot_id[BOOT_ID_BYTES], unclean_id[BOOT_ID_BYTES];
    char seed_hashes[2 * 16 + 1];
};

static const char *read_text(const char *dir, const char *name, char text[TEXT_BYTES])
{
    CLEANUP_FD int fd = -1;
    size_t n;
    if (file_open_dir(FILE_HERE, dir, &fd, &(struct err){0}) < 0 ||
        file_read(fd, name, text, TEXT_BYTES, &n, NULL) < 0)
        return "";
    return text;
}

static void write_text(const char *dir, const char *name, const char *text)
{
    CLEANUP_FD int fd = -1;
    struct err err = {0};
    if (file_open_dir(FILE_HERE, dir, &fd, &err) < 0 ||
        file_write_atomic(fd, name, str_of(text), 0600, &err) < 0)
        log_warn("cannot record how this node was shut down: %s", err.text);
}

static bool load(const char *dir, struct record *r)
{
    char text[TEXT_BYTES];
    return sscanf(read_text(dir, RECORD, text), "%c %36s %36s %32s", &r->state, r->boot_id,
                  r->unclean_id, r->seed_hashes) == 4;
}

static void store(const char *dir, char state, const char *boot_id, const char *unclean_id,
                  const char *seed_hashes)
{
    char text[TEXT_BYTES];
    STR_MUST_FORMAT(text, sizeof text, "%c %.36s %s %s\n", state, boot_id, unclean_id, seed_hashes);
    write_text(dir, RECORD, text);
}

void shutdown_record_running(const char *dir, const char *boot_id, struct str old_seed,
                             struct str new_seed)
{
    struct record r;
    char hash[sizeof r.seed_hashes];
    const char *unclean_id = NONE;
    STR_MUST_FORMAT(hash, sizeof hash, "%016" PRIx64, str_hash_stable(old_seed));
    if (load(dir, &r) && strstr(r.seed_hashes, hash))
        unclean_id = r.state == RUNNING && !cstr_eq(r.boot_id, boot_id) ? r.boot_id : r.unclean_id;
    STR_MUST_FORMAT(hash, sizeof hash, "%016" PRIx64 "%016" PRIx64, str_hash_stable(old_seed),
                    str_hash_stable(new_seed));
    store(dir, RUNNING, boot_id, unclean_id, hash);
}

void shutdown_record_clean(const char *dir)
{
    struct record r;
    if (load(dir, &r))
        store(dir, SHUT_DOWN, r.boot_id, r.unclean_id, r.seed_hashes);
}

bool shutdown_record_cause(const char *dir, enum shutdown_cause cause)
{
    struct record r;
    struct unclean_shutdown last;
    char text[TEXT_BYTES];
    if (!load(dir, &r) || cstr_eq(r.unclean_id, NONE) ||
        (shutdown_record_read(dir, &last) && cstr_eq(last.ended_id, r.unclean_id)))
        return false;
    STR_MUST_FORMAT(text, sizeof text, "%c %s %s\n", cause, r.unclean_id, r.boot_id);
    write_text(dir, UNCLEAN, text);
    return true;
}

bool shutdown_record_read(const char *dir, struct unclean_shutdown *ret_shutdown)
{
    struct unclean_shutdown s;
    char text[TEXT_BYTES];
    if (sscanf(read_text(dir, UNCLEAN, text), "%c %36s %36s", &s.cause, s.ended_id, s.next_id) != 3)
        return false;
    *ret_shutdown = s;
    return true;
}
