/* The recovery passphrase, as the rescue page uses it. See rescue.h. */
#include <sys/statvfs.h>
#include <unistd.h>

#include "drivers/boot/sysfs.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/passphrase_text.h"
#include "lib/port/file.h"
#include "machine/init/operations/data_disks_int.h"
#include "machine/init/operations/rescue.h"
#include "machine/init/operations/rescue_disk.h"
#include "machine/init/operations/volume_keys.h"
#include "machine/init/setup/disk_settings.h"
#include "machine/init/setup/setup_int.h"
#include "machine/init/setup/setup_layers.h"
#include "machine/rescue/salvage.h"

#define CANNOT_TELL "cannot tell whether this node has a recovery passphrase"

/* A file that a failing disk cannot look up is not absent. */
static bool may_exist(const struct operation_call *call, const char *name)
{
    const char *path = arena_printf(call->arena, "%s/%s", call->data_dir, name);
    int fd = -1;
    const int rc = path ? file_open(FILE_HERE, path, &fd, NULL) : -E_NOMEM;
    path_close(&fd);
    return rc != -E_NOT_FOUND;
}

static bool is_sealed(const struct operation_call *call)
{
    return (may_exist(call, DISK_KEY_DIR "/sealed") || may_exist(call, DISK_KEY_DIR "/copy")) &&
           !may_exist(call, DISK_KEY_PLAIN_FILE);
}

static int unwrap_key(const struct operation_call *call, int *ret_fd, struct err *err)
{
    CLEANUP_FD int data_fd = -1;
    uint8_t key[DISK_KEY_BYTES];
    int rc = file_open_dir(FILE_HERE, call->data_dir, &data_fd, err);
    if (rc == 0)
        rc =
            disk_passphrase_unlock(data_fd, json_path_str(call->arguments, "passphrase"), key, err);
    if (rc == 0)
        rc = file_memory("disk-key", str_make(key, sizeof key), ret_fd, err);
    mem_wipe(key, sizeof key);
    return rc;
}

/* Neither an installer nor a node with a read-only disk has opened it. */
static int open_plain_key(struct operation_call *call, struct err *err)
{
    CLEANUP_FD int data_fd = -1;
    uint8_t key[DISK_KEY_BYTES];
    int rc = file_open_dir(FILE_HERE, call->data_dir, &data_fd, err);
    if (rc == 0)
        rc = disk_key_load_plain(data_fd, key)
                 ? file_memory("disk-key", str_make(key, sizeof key), &call->key_fd, err)
                 : err_set(err, E_CORRUPT, DISK_KEY_PLAIN_FILE " is damaged");
    mem_wipe(key, sizeof key);
    return rc;
}

int rescue_select_key(struct operation_call *call, struct err *err)
{
    const bool is_page = json_get(call->arguments, "passphrase");
    if (call->key_fd < 0 && may_exist(call, DISK_KEY_PLAIN_FILE))
        return open_plain_key(call, err);
    if (!is_sealed(call) || (!is_page && call->key_fd >= 0))
        return 0;
    setup_forget_key(call->key_fd);
    call->key_fd = -1;
    if (!is_page)
        return err_set(err, E_CONFLICT,
                       "this node's keys are locked: unlock it, or use the rescue page");
    if (!may_exist(call, DISK_PASSPHRASE_FILE))
        return err_set(err, E_FORBIDDEN,
                       "this node's keys are sealed by its TPM, and it has no recovery passphrase, "
                       "so only an administrator's kubeconfig gives access to them");
    return unwrap_key(call, &call->key_fd, err);
}

/* The appliance runs without a configuration if keelson.yaml is absent, or if it is invalid. */
static int check_no_file(struct err *err)
{
    const int rc = setup_mount_esp(true, err);
    if (rc < 0)
        return rc;
    const bool exists = file_exists(FILE_HERE, "/esp/keelson.yaml");
    (void)!disks_detach("/esp");
    return exists ? err_set(err, E_CONFLICT, "keelson.yaml is invalid or has not been read yet")
                  : 0;
}

/* A node with a read-only disk has not loaded its stored files. With a disk key they are encrypted,
 * and a passphrase in them is also in DISK_PASSPHRASE_FILE. */
static int read_configured(struct operation_call *call, struct disk_settings *ret_settings,
                           struct err *err)
{
    struct arena *a = call->arena;
    struct config_sources sources = {0};
    struct str imported = STR("");
    const char *dir = call->data_dir;
    int rc = call->input_fd >= 0 ? config_sources_read(a, call->input_fd, &sources, err)
             : call->appliance   ? check_no_file(err)
                                 : 0;
    if (rc == 0 && !is_sealed(call) && !may_exist(call, DISK_KEY_PLAIN_FILE)) {
        rc = setup_read_stored(a, dir, CONFIG_IMPORTED_NAME, &imported, err);
        if (rc == 0 && !sources.layers.n)
            rc = setup_read_stored(a, dir, CONFIG_STORED_NAME, &sources.layers, err);
    }
    return rc < 0 ? rc : disk_settings_read(&sources, imported, call->key_fd, ret_settings, err);
}

/* The configuration may be why the node does not boot. A file that cannot be read is lost, and its
 * passphrase with it, but one that is only invalid still protects the node. */
static int read_installed(struct operation_call *call, struct disk_settings *ret_settings,
                          struct err *err)
{
    struct arena *a = call->arena;
    struct config_sources sources = {0};
    struct str imported = STR(""), found = STR("");
    const char *dir = call->data_dir;
    bool whole = rescue_disk_read_config(a, &sources.file, NULL) == 0;
    if (!is_sealed(call) && !may_exist(call, DISK_KEY_PLAIN_FILE)) {
        whole &= setup_read_stored(a, dir, CONFIG_IMPORTED_NAME, &imported, NULL) == 0;
        whole &= setup_read_stored(a, dir, CONFIG_STORED_NAME, &sources.layers, NULL) == 0;
    }
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (whole && disk_settings_read(&sources, imported, call->key_fd, ret_settings, NULL) == 0)
        return 0;
    const struct str texts[] = {sources.layers, sources.file, imported};
    if (salvage_passphrase(texts, sizeof texts / sizeof texts[0], &found) < 0)
        return err_set(err, E_INVALID, "the one in keelson.yaml is malformed");
    STR_MUST_COPY(ret_settings->recovery_passphrase, CONFIG_PASSPHRASE, found);
    return 0;
}

static bool is_same(struct str given, struct str expected)
{
    uint8_t digests[2][SHA256_BYTES];
    sha256_of(passphrase_trim(given), digests[0]);
    sha256_of(passphrase_trim(expected), digests[1]);
    return crypto_equal(digests[0], digests[1], SHA256_BYTES);
}

/* A node without a TPM keeps this record after the passphrase has left its configuration. */
static int check_volume_passphrase(const struct operation_call *call, struct err *err)
{
    CLEANUP_FD int key_fd = -1;
    struct operation_call below = *call;
    below.data_dir = arena_printf(call->arena, "%s/" VOLUME_KEYS_CLEAR_DIR, call->data_dir);
    return below.data_dir ? unwrap_key(&below, &key_fd, err)
                          : err_set(err, E_NOMEM, "out of memory");
}

int rescue_check_passphrase(struct operation_call *call, bool *ret_has_one, struct err *err)
{
    CLEANUP_DISK_SETTINGS struct disk_settings settings = {0};
    CLEANUP_FD int key_fd = -1;
    const struct str given = json_path_str(call->arguments, "passphrase");
    const bool is_stored = may_exist(call, DISK_PASSPHRASE_FILE);
    int rc = is_stored            ? 0
             : call->on_installer ? read_installed(call, &settings, err)
                                  : read_configured(call, &settings, err);
    if (rc < 0)
        return err_wrap(err, -E_CONFLICT, CANNOT_TELL);
    const struct disk_passphrase configured = disk_settings_passphrase(&settings);
    const bool of_volumes = !is_stored && !configured.text.n &&
                            may_exist(call, VOLUME_KEYS_CLEAR_DIR "/" DISK_PASSPHRASE_FILE);
    const bool has_one = is_stored || of_volumes || configured.text.n;
    if (has_one && !given.n)
        return err_set(err, E_FORBIDDEN, "this node has a recovery passphrase: enter it too");
    if (is_stored && (rc = unwrap_key(call, &key_fd, err)) < 0)
        return rc;
    if (of_volumes && (rc = check_volume_passphrase(call, err)) < 0)
        return rc;
    if (configured.text.n && !is_same(given, configured.text))
        return err_set(err, E_FORBIDDEN, "wrong passphrase: enter this node's %s",
                       configured.is_fallback ? "backup.passphrase"
                                              : "encryption.recovery_passphrase");
    *ret_has_one = has_one;
    return 0;
}

int operation_rescue_login(struct operation_call *call, struct err *err)
{
    const bool has_data = !call->appliance || data_disk_is_mounted(call->data_dir);
    bool has_one = false;
    const int rc = rescue_check_passphrase(call, &has_one, err);
    json_set_bool(call->arena, call->result, "hasPassphrase", has_one);
    json_set_bool(call->arena, call->result, "hasData", has_data);
    return rc;
}

/* The file `identity` is in drivers/host/identity.h. */
static void describe_installed(struct operation_call *call)
{
    struct arena *a = call->arena;
    const char *disk = rescue_disk_path(a),
               *name = strchr(sysfs_text(a, call->data_dir, "identity"), ' ');
    disk = disk ? disk : "a disk that is gone";
    json_set_cstr(a, call->result, "disk", disk);
    json_set_cstr(a, call->result, "name",
                  name && config_node_name_ok(str_of(name + 1)) ? name + 1 : disk);
    json_set_bool(a, call->result, "controlPlane", may_exist(call, "keys/ca.crt"));
}

int operation_rescue_status(struct operation_call *call, struct err *err)
{
    struct statvfs fs;
    if (call->on_installer) {
        describe_installed(call);
        return 0;
    }
    if (statvfs(call->data_dir, &fs) < 0)
        return err_set_errno(err, "%s", call->data_dir);
    const bool read_only = fs.f_flag & ST_RDONLY;
    json_set_bool(call->arena, call->result, "readOnly", read_only);
    json_set_bool(call->arena, call->result, "locked",
                  !read_only && call->key_fd < 0 && is_sealed(call));
    return 0;
}
