/*
 * Verifies a release and writes it to the other slot. See slots.h. Nothing of that slot changes
 * until every check has passed. Then, each step durable before the next:
 *
 *   1. the old kernel image goes, and then its system image and manifest;
 *   2. the new system image and manifest are written;
 *   3. the new kernel image is written, under a name that the boot loader ignores.
 */
#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "machine/boot_slots/slots_int.h"

enum { SIGNATURE_MAX_BYTES = 4096, LISTING_BYTES = 1 << 20, STATE_RESERVE_BYTES = 32 << 20 };

struct name {
    char text[VERSION_TEXT_BYTES + 8];
};

static struct name name_of(const char *stem, const char *suffix)
{
    struct name name;
    STR_MUST_FORMAT(name.text, sizeof name.text, "%s%s", stem, suffix);
    return name;
}

static struct release_file measure(struct str content)
{
    struct release_file file = {.size_bytes = content.n};
    sha256_of(content, file.sha256);
    return file;
}

static int measure_kernel(const struct slots *s, const struct slot *slot,
                          struct release_file *ret_file, struct err *err)
{
    CLEANUP_BUF struct buf kernel;
    buf_init(&kernel, RELEASE_KERNEL_MAX_BYTES + 1);
    int rc = slot_read_kernel(s, slot, &kernel, err);
    if (rc == 0)
        *ret_file = measure(buf_str(&kernel));
    return rc;
}

static int check_file(const struct disk *dir, const char *name, const struct release_file *expected,
                      struct err *err)
{
    struct release_file found;
    int rc = slots_file_measure(dir, name, &found, err);
    return rc < 0 ? rc : slots_file_compare(name, &found, expected, err);
}

static int read_record(const struct slots *s, const char *version,
                       struct release_manifest *ret_manifest, struct err *err)
{
    CLEANUP_BUF struct buf text;
    struct name name = name_of(version, ".json");
    buf_init(&text, RELEASE_MANIFEST_MAX_BYTES);
    int rc = slots_file_read(s->system, name.text, &text, err);
    return rc < 0 ? rc : release_manifest_parse(buf_str(&text), ret_manifest, err);
}

/* A release that was flashed has no manifest, and a rollback to it needs one. */
static int record_running(const struct slots *s, struct err *err)
{
    CLEANUP_BUF struct buf text;
    struct release_manifest m = {.upgrades_from = "0.0.0",
                                 .architecture = ARCH_NAME,
                                 .reads_min = RELEASE_FORMAT_READS_MIN,
                                 .reads_max = RELEASE_FORMAT_READS_MAX,
                                 .writes = RELEASE_FORMAT_WRITES};
    struct name image = name_of(s->running_system_name, ".img");
    struct name record = name_of(s->running_version, ".json");
    buf_init(&text, RELEASE_MANIFEST_MAX_BYTES);
    if (read_record(s, s->running_version, &m, NULL) == 0)
        return 0;
    STR_MUST_COPY(m.version, sizeof m.version, str_of(s->running_version));
    STR_MUST_COPY(m.system_name, sizeof m.system_name, str_of(s->running_system_name));
    int rc = slots_file_measure(s->system, image.text, &m.system, err);
    if (rc == -E_NOT_FOUND) /* an upgrade is how such a node gets a system image again */
        return 0;
    if (rc < 0 || (rc = measure_kernel(s, s->booted, &m.kernel, err)) < 0)
        return rc;
    release_manifest_write(&m, &text);
    return text.failed ? err_set(err, E_NOMEM, "out of memory")
                       : slots_file_write(s->system, record.text, buf_str(&text), err);
}

int slots_check_other_kernel(const struct slots *s, struct err *err)
{
    CLEANUP_BUF struct buf kernel;
    buf_init(&kernel, RELEASE_KERNEL_MAX_BYTES + 1);
    if (!s->check_kernel)
        return 0;
    int rc = slot_read_file(s->other, &kernel, err);
    if (rc < 0 || (rc = s->check_kernel(buf_str(&kernel), err)) < 0)
        return rc;
    const size_t file_bytes = buf_len(&kernel); /* differs if the image is split */
    buf_clear(&kernel);
    rc = slot_read_kernel(s, s->other, &kernel, err);
    return rc < 0 || buf_len(&kernel) == file_bytes ? rc : s->check_kernel(buf_str(&kernel), err);
}

/* Saves a drain and a reboot. Any other image gets its try: this one may be at fault. */
static int check_not_missed(const struct slots *s, const struct release_manifest *m,
                            struct err *err)
{
    const char *cause = slots_other_not_found(s);
    struct release_file present;
    if (cause && measure_kernel(s, s->other, &present, NULL) == 0 &&
        slots_file_compare(s->other->file, &present, &m->kernel, NULL) == 0)
        return err_set(err, E_UNSUPPORTED, "it would not boot: %s", cause);
    return 0;
}

static int check_recorded_modules(const struct slots *s, const struct slots_release *r,
                                  struct err *err)
{
    CLEANUP_BUF struct buf text;
    struct name name = name_of(r->version, ".json");
    buf_init(&text, RELEASE_MANIFEST_MAX_BYTES);
    const int rc = slots_file_read(s->system, name.text, &text, err);
    return rc < 0 ? rc : release_manifest_check_modules(buf_str(&text), r->modules, err);
}

static int verify_other_slot(const struct slots *s, const struct slots_release *r, struct err *err)
{
    struct release_manifest m = {0};
    struct release_file kernel;
    if (s->other->state == SLOT_EMPTY || !cstr_eq(s->other->version, r->version))
        return err_set(err, E_NOT_FOUND,
                       "it is not on this node: upload it, or name its image in a registry");
    int rc = read_record(s, r->version, &m, err);
    if (rc == -E_NOT_FOUND)
        return err_set(err, E_UNSUPPORTED,
                       "it is in the other slot without a manifest, so it cannot be verified: "
                       "upload it, or name its image in a registry");
    if (rc < 0 ||
        (rc = release_manifest_check(&m, s->running_version, r->stored_format, err)) < 0 ||
        (r->modules.n && (rc = check_recorded_modules(s, r, err)) < 0))
        return rc;
    struct name image = name_of(m.system_name, ".img");
    if ((rc = measure_kernel(s, s->other, &kernel, err)) < 0 ||
        (rc = slots_file_compare(s->other->file, &kernel, &m.kernel, err)) < 0 ||
        (rc = check_file(s->system, image.text, &m.system, err)) < 0)
        return err_wrap(err, rc, "the copy in the other slot is unusable, so upload it again");
    rc = check_not_missed(s, &m, err);
    return rc < 0 ? rc : slots_check_other_kernel(s, err);
}

/* The manifest is not parsed before its signature is verified. */
static int read_manifest(const struct slots_release *r, struct buf *text,
                         struct release_manifest *m, struct err *err)
{
    CLEANUP_BUF struct buf signature;
    buf_init(&signature, SIGNATURE_MAX_BYTES);
    int rc = slots_file_read(r->files, RELEASE_MANIFEST_FILE, text, err);
    if (rc == -E_NOT_FOUND)
        return err_set(err, E_INVALID,
                       "the image is not a Keelson release: it has no " RELEASE_MANIFEST_FILE);
    if (rc == 0 &&
        (rc = slots_file_read(r->files, RELEASE_SIGNATURE_FILE, &signature, err)) == -E_NOT_FOUND)
        return err_set(err, E_FORBIDDEN, RELEASE_NOT_SIGNED);
    if (rc < 0 ||
        (rc = release_manifest_verify(buf_str(text), buf_str(&signature), r->keys, err)) < 0 ||
        (rc = release_manifest_parse(buf_str(text), m, err)) < 0)
        return rc;
    return cstr_eq(m->version, r->version)
               ? 0
               : err_set(err, E_INVALID, "the image contains version %s instead", m->version);
}

static int add_name(void *names, const char *name)
{
    buf_printf(names, "%s/", name);
    return 0;
}

static bool is_obsolete(const struct slots *s, struct str name, const char *new_system_name)
{
    struct release_version version;
    struct str stem = str_make(name.p, name.n - (str_ends(name, STR(".json")) ? 5 : 0));
    if (str_ends(name, STR(".img")))
        return !str_starts(name, str_of(s->running_system_name)) &&
               !str_starts(name, str_of(new_system_name));
    return str_ends(name, STR(".part")) || (stem.n < name.n && !str_is(stem, s->running_version) &&
                                            release_version_parse(stem, &version, NULL) == 0);
}

static int add_size(const struct disk *dir, const char *name, uint64_t *sum_bytes)
{
    struct disk_file *file;
    uint64_t bytes = 0;
    int rc = dir->ops->open(dir->ctx, name, false, &file);
    if (rc < 0)
        return rc;
    rc = dir->ops->size(dir->ctx, file, &bytes);
    dir->ops->close(dir->ctx, file);
    *sum_bytes += bytes;
    return rc;
}

/* Adds the sizes of the obsolete files to *sum_bytes, or removes them if that is NULL. */
static int visit_obsolete(const struct slots *s, const char *new_system_name, uint64_t *sum_bytes)
{
    CLEANUP_BUF struct buf names;
    buf_init(&names, LISTING_BYTES);
    int rc = s->system->ops->list(s->system->ctx, add_name, &names);
    for (struct str rest = buf_str(&names), name; rc == 0 && str_split(&rest, '/', &name);) {
        if (!is_obsolete(s, name, new_system_name))
            continue;
        const char *file = arena_strndup(s->arena, name.p, name.n);
        if (!file)
            return -E_NOMEM;
        rc = sum_bytes ? add_size(s->system, file, sum_bytes)
                       : s->system->ops->unlink(s->system->ctx, file);
    }
    return rc;
}

static int remove_obsolete(const struct slots *s, const char *new_system_name, struct err *err)
{
    const int rc = visit_obsolete(s, new_system_name, NULL);
    return rc < 0 ? err_set(err, -rc, "cannot remove the previous release: %s", err_text(rc)) : 0;
}

/* The previous release is removed before the new one is written. */
static int check_space(const struct slots *s, const char *new_system_name, uint64_t system_bytes,
                       struct err *err)
{
    uint64_t free_bytes, obsolete_bytes = 0;
    int rc = s->system->ops->free_bytes(s->system->ctx, &free_bytes);
    if (rc < 0 || (rc = visit_obsolete(s, new_system_name, &obsolete_bytes)) < 0)
        return err_set(err, -rc, "cannot measure the state partition: %s", err_text(rc));
    const uint64_t needed_bytes = system_bytes + STATE_RESERVE_BYTES;
    if (needed_bytes > obsolete_bytes && needed_bytes - obsolete_bytes > free_bytes)
        return err_set(err, E_NO_SPACE,
                       "it needs %llu MiB on the state partition, which has %llu MiB free: remove "
                       "unused images or volumes",
                       (unsigned long long)(needed_bytes - obsolete_bytes) >> 20,
                       (unsigned long long)free_bytes >> 20);
    return 0;
}

/* The kernel image is held in memory, so the bytes that are written are those that were hashed. */
static int install(struct slots *s, const struct slots_release *r, const struct release_manifest *m,
                   struct str manifest_text, struct err *err)
{
    CLEANUP_BUF struct buf kernel;
    struct name image = name_of(m->system_name, ".img"), record = name_of(m->version, ".json");
    buf_init(&kernel, RELEASE_KERNEL_MAX_BYTES + 1);
    bool present = check_file(s->system, image.text, &m->system, NULL) == 0;
    size_t tail_bytes = 0;
    int rc = slot_plan(s, s->other, m->kernel.size_bytes, &tail_bytes, err);
    if (rc < 0 || (rc = check_not_missed(s, m, err)) < 0 ||
        (rc = check_space(s, m->system_name, present ? 0 : m->system.size_bytes, err)) < 0 ||
        (rc = check_file(r->files, RELEASE_SYSTEM_FILE, &m->system, err)) < 0 ||
        (rc = record_running(s, err)) < 0 ||
        (rc = slots_file_read(r->files, RELEASE_KERNEL_FILE, &kernel, err)) < 0)
        return rc;
    struct release_file found = measure(buf_str(&kernel));
    if ((rc = slots_file_compare(RELEASE_KERNEL_FILE, &found, &m->kernel, err)) < 0 ||
        (s->check_kernel && (rc = s->check_kernel(buf_str(&kernel), err)) < 0))
        return rc;
    log_info("writing release %s to %s", m->version, s->other->partition);
    if ((rc = slot_clear(s, s->other, err)) < 0 ||
        (rc = remove_obsolete(s, m->system_name, err)) < 0)
        return rc;
    if (!present)
        rc = slots_file_copy(r->files, RELEASE_SYSTEM_FILE, s->system, image.text, &m->system, err);
    if (rc == 0)
        rc = slots_file_write(s->system, record.text, manifest_text, err);
    return rc < 0 ? rc : slot_write(s, s->other, m->version, buf_str(&kernel), tail_bytes, err);
}

int slots_stage(struct slots *s, const struct slots_release *r, struct err *err)
{
    CLEANUP_BUF struct buf text;
    struct release_manifest m = {0};
    buf_init(&text, RELEASE_MANIFEST_MAX_BYTES);
    int rc = slots_check_changeable(s, err);
    if (rc < 0)
        return rc;
    if (cstr_eq(r->version, s->running_version))
        return err_set(err, E_EXISTS, "it is running already");
    if (!r->files)
        return verify_other_slot(s, r, err);
    if ((rc = read_manifest(r, &text, &m, err)) < 0 ||
        (rc = release_manifest_check(&m, s->running_version, r->stored_format, err)) < 0 ||
        (rc = release_manifest_check_modules(buf_str(&text), r->modules, err)) < 0)
        return rc;
    return install(s, r, &m, buf_str(&text), err);
}
