/* See setup_state.h. */
#include "machine/init/setup/setup_state.h"

#include <errno.h>
#include <unistd.h>

#include "controlplane/keys/disk_key.h"
#include "drivers/tpm/tpm.h"
#include "kernel-glue/boot/machine.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/release/format_gate.h"
#include "lib/release/version.h"
#include "machine/config/config_sources.h"
#include "machine/init/setup/disk_settings.h"
#include "machine/init/setup/setup_layers.h"
#include "machine/init/supervisor_state.h"

enum { PATH_BYTES = START_PATH + 32, ARENA_MAX_BYTES = 4 * CONFIG_SOURCES_MAX_BYTES };

const char *const setup_secret_files[] = {CONFIG_STORED_NAME, CONFIG_IMPORTED_NAME, NULL};

/* A failure leaves the files as they were, and the next start tries again. */
static void encrypt_configuration(int data_fd, int key_fd)
{
    struct err err = {0};
    int fd = -1;
    if (!file_exists(data_fd, CONFIG_STORED_DIR))
        return;
    if (secret_file_load_key(key_fd, role_get(ROLE_SETUP)->name, &err) < 0 ||
        file_open_dir(data_fd, CONFIG_STORED_DIR, &fd, &err) < 0 ||
        secret_file_migrate(fd, setup_secret_files, &err) < 0)
        log_err("cannot encrypt the stored configuration: %s", err.text);
    if (fd >= 0)
        close(fd);
}

int setup_write_format(int data_fd, int key_fd, struct imsg_out *result, struct err *err)
{
    char path[PATH_BYTES];
    for (uint32_t format = STORED_FORMAT_FILE_OLDEST; format <= RELEASE_FORMAT_WRITES; format++) {
        STR_MUST_FORMAT(path, sizeof path, STORED_FORMAT_FILE, ".", format);
        const int rc = file_write_atomic(data_fd, path, STR(""), 0644, err);
        if (rc < 0)
            return rc;
    }
    encrypt_configuration(data_fd, key_fd);
    imsg_put_u64(result, TAG_STORED_FORMAT_RESULT, RELEASE_FORMAT_WRITES);
    return 0;
}

int setup_raise_format(struct setup *s, struct err *err)
{
    return setup_write_format(s->fd, s->key_fd, s->result, err);
}

static int open_with_tpm(int data_fd, const char *tpm_path, struct disk_key_options o,
                         struct disk_key *ret_key, struct err *err)
{
    char absent[PATH_BYTES + 64];
    const int fd = machine_tpm_open(tpm_path);
    STR_MUST_FORMAT(absent, sizeof absent, "there is no TPM at %.256s (%s)", tpm_path,
                    strerror(errno));
    o.absent = absent;
    if (fd >= 0 && tpm_open(fd, &o.tpm) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    const int rc = disk_key_open(data_fd, &o, ret_key, err);
    if (o.tpm.ops)
        o.tpm.ops->done(o.tpm.ctx);
    return rc;
}

/* Only keelson.yaml can be read yet. The step has a key if the rescue port has unlocked it. */
static int open_key(const struct setup *s, int data_fd, const struct config_sources *sources,
                    struct disk_key *ret_key, struct err *err)
{
    CLEANUP_DISK_SETTINGS struct disk_settings settings = {0};
    uint8_t unlocked[DISK_KEY_BYTES];
    int rc = disk_settings_read(sources, STR(""), s->key_fd, &settings, err);
    if (rc < 0 || (s->key_fd >= 0 && (rc = disk_settings_read_key(s->key_fd, unlocked, err)) < 0))
        return rc;
    const struct disk_key_options o = {
        .sealing_off = settings.sealing_off,
        .unlocked = s->key_fd >= 0 ? unlocked : NULL,
        .passphrases = {str_of(settings.recovery_passphrase), str_of(settings.backup_passphrase)}};
    rc = open_with_tpm(data_fd, s->in.path, o, ret_key, err);
    mem_wipe(unlocked, sizeof unlocked);
    return rc;
}

/* Before any process relies on the key. If a stored file is unusable, the passphrase stays. */
static void update_passphrase(const struct setup *s, struct arena *a, struct config_sources sources,
                              int key_fd)
{
    struct str imported = STR("");
    struct err err = {0};
    const char *dir = s->in.directory;
    if (setup_read_stored(a, dir, CONFIG_STORED_NAME, &sources.layers, &err) < 0 ||
        (s->in.has_imports && setup_read_stored(a, dir, CONFIG_IMPORTED_NAME, &imported, &err) < 0))
        log_err("cannot update the recovery passphrase: %s", err.text);
    else
        disk_settings_apply(dir, &sources, imported, key_fd);
}

static int return_key(struct setup *s, int data_fd, const struct disk_key *key, int *ret_fd,
                      struct err *err)
{
    int fd, rc = file_memory("disk-key", str_make(key->bytes, sizeof key->bytes), &fd, err);
    if (rc < 0)
        return rc;
    imsg_put_fd(s->result, fd); /* lives until this process ends */
    if (key->in_use)            /* whatever has become of the file that says so */
        imsg_put_u64(s->result, TAG_STORED_FORMAT_RESULT, format_of_gate(GATE_SECRET_FILES));
    if (key->in_use || format_allows(s->stored_format, GATE_SECRET_FILES))
        encrypt_configuration(data_fd, fd);
    *ret_fd = fd;
    return 0;
}

int setup_disk_key(struct setup *s, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct config_sources sources;
    struct disk_key key = {0};
    int data_fd, key_fd = -1;
    arena_init(&a, ARENA_MAX_BYTES);
    int rc = config_sources_read(&a, s->fd, &sources, err);
    if (rc < 0 || (rc = file_open_dir(FILE_HERE, s->in.directory, &data_fd, err)) < 0)
        return rc;
    if ((rc = open_key(s, data_fd, &sources, &key, err)) == 0 && key.present)
        rc = return_key(s, data_fd, &key, &key_fd, err);
    mem_wipe(&key, sizeof key);
    close(data_fd);
    if (key_fd >= 0)
        update_passphrase(s, &a, sources, key_fd);
    return rc;
}
