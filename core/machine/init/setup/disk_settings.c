/* See disk_settings.h. */
#include "machine/init/setup/disk_settings.h"

#include <unistd.h>

#include "kernel-glue/abi/subprocess.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "machine/config/config_import.h"
#include "machine/init/setup/setup_layers.h"

enum { ARENA_MAX_BYTES = 32 * CONFIG_SOURCES_MAX_BYTES };

struct input {
    struct config_sources sources;
    struct str imported;
    int key_fd;
};

/* No member has invalid values, since the child is not trusted. */
struct output {
    struct err err;
    uint8_t sealing_off, is_worker;
    char recovery_passphrase[CONFIG_PASSPHRASE], backup_passphrase[CONFIG_PASSPHRASE];
    char previous_passphrase[CONFIG_PASSPHRASE];
};

static int parse(struct input in, struct output *out)
{
    CLEANUP_ARENA struct arena a;
    struct config_resolved resolved;
    struct str *file = &in.sources.file;
    arena_init(&a, ARENA_MAX_BYTES);
    setup_forget_key(in.key_fd);
    int rc = setup_confine_parser(&out->err);
    if (rc < 0 ||
        (in.imported.n && (rc = config_import_join(&a, *file, in.imported, file, &out->err)) < 0) ||
        (rc = config_sources_resolve(&a, &in.sources, &resolved, &out->err)) < 0)
        return rc;
    const struct json *tree = resolved.merge.tree;
    out->sealing_off = !json_path_bool(tree, "encryption.tpm", true);
    out->is_worker = !json_absent(json_get(tree, "join")) &&
                     !str_eq_nocase(json_path_str(tree, "join.role"), STR("control-plane"));
    STR_MUST_COPY(out->recovery_passphrase, sizeof out->recovery_passphrase,
                  json_path_str(tree, "encryption.recovery_passphrase"));
    STR_MUST_COPY(out->backup_passphrase, sizeof out->backup_passphrase,
                  json_path_str(tree, "backup.passphrase"));
    STR_MUST_COPY(out->previous_passphrase, sizeof out->previous_passphrase,
                  json_path_str(tree, "encryption.previous_passphrase"));
    return 0;
}

static int parse_in_child(const void *ctx, void *result)
{
    struct output *out = result;
    out->err.code = -parse(*(const struct input *)ctx, out);
    return 0;
}

int disk_settings_read(const struct config_sources *sources, struct str imported, int key_fd,
                       struct disk_settings *ret_settings, struct err *err)
{
    const struct input in = {*sources, imported, key_fd};
    const struct subprocess_function parser = {
        .name = "the parser", .fn = parse_in_child, .ctx = &in};
    struct output out;
    int rc = 0;
    if (subprocess_call(&parser, &out, sizeof out, err) != 0) {
        rc = err_wrap(err, -E_IO, "cannot read the configuration");
    } else if (out.err.code) {
        rc = err_set(err, E_INVALID, "%.500s", out.err.text);
    } else {
        *ret_settings =
            (struct disk_settings){.sealing_off = out.sealing_off, .is_worker = out.is_worker};
        memcpy(ret_settings->recovery_passphrase, out.recovery_passphrase, CONFIG_PASSPHRASE - 1);
        memcpy(ret_settings->backup_passphrase, out.backup_passphrase, CONFIG_PASSPHRASE - 1);
        memcpy(ret_settings->previous_passphrase, out.previous_passphrase, CONFIG_PASSPHRASE - 1);
    }
    mem_wipe(&out, sizeof out);
    return rc;
}

void disk_settings_done(struct disk_settings *s)
{
    mem_wipe(s, sizeof *s);
}

/* On a control plane node, backup.passphrase opens the cluster's keys in its backups anyway. On a
 * worker it opens nothing, so a file that happens to have it must not give the disk away. */
struct disk_passphrase disk_settings_passphrase(const struct disk_settings *s)
{
    if (s->recovery_passphrase[0] || s->is_worker)
        return (struct disk_passphrase){str_of(s->recovery_passphrase), false};
    return (struct disk_passphrase){str_of(s->backup_passphrase), true};
}

int disk_settings_read_key(int key_fd, uint8_t ret_key[DISK_KEY_BYTES], struct err *err)
{
    return pread(key_fd, ret_key, DISK_KEY_BYTES, 0) == DISK_KEY_BYTES
               ? 0
               : err_set(err, E_IO, "cannot read the disk key from memory");
}

void disk_settings_apply(const char *data_dir, const struct config_sources *sources,
                         struct str imported, int key_fd)
{
    CLEANUP_DISK_SETTINGS struct disk_settings settings = {0};
    uint8_t key[DISK_KEY_BYTES];
    struct err err = {0};
    int data_fd = -1;
    if (disk_settings_read(sources, imported, key_fd, &settings, &err) < 0 ||
        disk_settings_read_key(key_fd, key, &err) < 0 ||
        file_open_dir(FILE_HERE, data_dir, &data_fd, &err) < 0 ||
        disk_passphrase_store(data_fd, key, disk_settings_passphrase(&settings),
                              DISK_PASSPHRASE_ROUNDS, &err) < 0)
        log_err("cannot update the recovery passphrase: %s", err.text);
    mem_wipe(key, sizeof key);
    if (data_fd >= 0)
        close(data_fd);
}
