/* See volume_keys.h. */
#include "machine/init/operations/volume_keys.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>

#include "controlplane/keys/volume_key.h"
#include "drivers/volume/data_disk_dir.h"
#include "drivers/volume/encryption.h"
#include "drivers/volume/local.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/little_endian.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/release/format_gate.h"
#include "machine/config/config.h"
#include "machine/init/operations/data_disks_int.h"
#include "machine/init/setup/disk_settings.h"

enum { NAMED_VOLUMES_MAX = 5 };
_Static_assert((int)VOLUME_KEY_BYTES == (int)FSCRYPT_MASTER_KEY_BYTES, "one is the other");

struct keys {
    struct operation_call *call;
    int data_fd;
    bool is_loaded, on_trial;
    bool is_incomplete; /* a disk is absent or has a problem */
    struct disk_settings settings;
    uint8_t disk_key[DISK_KEY_BYTES], clear_key[DISK_KEY_BYTES];
    uint8_t record[DISK_PASSPHRASE_RECORD_BYTES];
    struct volume_key_secrets secrets;
    struct volume_key_owner owner; /* without a node_key, it cannot own any */
};

struct disk {
    const char *path; /* of its directory of volumes */
    int fd;
    bool is_wanted, is_open;
    struct fscrypt_key_id id; /* if it is open */
    unsigned others, locked;  /* directories with another key; the volumes among them */
    char names[NAMED_VOLUMES_MAX * LOCAL_VOLUME_CLAIM_BYTES];
};

int volume_keys_unlock(int dir_fd, struct str passphrase, struct err *err)
{
    uint8_t key[VOLUME_KEY_BYTES];
    struct fscrypt_key_id id;
    int rc = volume_key_open(dir_fd, &(struct volume_key_secrets){.passphrases = {passphrase}}, key,
                             err);
    if (rc == 0)
        rc = volume_encryption_add_key(dir_fd, key, &id, err);
    mem_wipe(key, sizeof key);
    return rc;
}

/* ---- the node's secrets ---- */

static bool read_clear_key(struct keys *k)
{
    char bytes[DISK_KEY_BYTES + 2];
    size_t n = 0;
    const bool found = file_read(k->data_fd, VOLUME_KEYS_CLEAR_DIR "/" DISK_KEY_PLAIN_FILE, bytes,
                                 sizeof bytes, &n, NULL) == 0 &&
                       n == DISK_KEY_BYTES;
    if (found)
        memcpy(k->clear_key, bytes, n);
    mem_wipe(bytes, sizeof bytes);
    return found;
}

/* A key that is lost is replaced, since the passphrase opens what it has wrapped. */
static int use_clear_key(struct keys *k, struct err *err)
{
    CLEANUP_FD int fd = -1, inner_fd = -1;
    const struct disk_passphrase passphrase = disk_settings_passphrase(&k->settings);
    const bool is_new = !k->secrets.node_keys[1];
    if (is_new &&
        (!passphrase.text.n || !format_allows(k->call->stored_format, GATE_ENCRYPTED_VOLUMES)))
        return 0;
    int rc = file_make_dir(k->data_fd, VOLUME_KEYS_CLEAR_DIR, 0700, (uid_t)-1, &fd, err);
    if (rc == 0 && is_new) {
        crypto_random(k->clear_key, sizeof k->clear_key);
        if ((rc = file_make_dir(fd, DISK_KEY_DIR, 0700, (uid_t)-1, &inner_fd, err)) == 0 &&
            (rc = fd_sync(fd, err)) == 0 && (rc = fd_sync(k->data_fd, err)) == 0)
            rc = file_replace_secret(fd, DISK_KEY_PLAIN_FILE,
                                     str_make(k->clear_key, sizeof k->clear_key), 0600, err);
    }
    if (rc == 0 && (!k->on_trial || !disk_passphrase_is_set(fd, k->clear_key)))
        rc = disk_passphrase_store(fd, k->clear_key, passphrase, DISK_PASSPHRASE_ROUNDS, err);
    if (rc < 0)
        return err_wrap(err, rc, "cannot store the node's key for volumes");
    k->secrets.node_keys[1] = k->clear_key;
    if (disk_passphrase_read_record(fd, k->clear_key, k->record))
        k->owner = (struct volume_key_owner){.node_key = k->clear_key, .record = k->record};
    return 0;
}

/* What it has found before a failure can be used. */
static int load_secrets(struct keys *k, struct err *err)
{
    const struct operation_call *call = k->call;
    struct config_sources sources = {.file = STR("")};
    k->is_loaded = true;
    /* An operation outlives a restart of its caller, and two must not each create a key. */
    if (flock(k->data_fd, LOCK_EX) < 0)
        return err_set_errno(err, "cannot lock %s", call->data_dir);
    int rc =
        call->input_fd < 0 ? 0 : config_sources_read(call->arena, call->input_fd, &sources, err);
    if (rc == 0) /* its child must not inherit a key */
        rc = disk_settings_read(&sources, STR(""), call->key_fd, &k->settings, err);
    k->on_trial = sources.state == CONFIG_TRIAL || sources.state == CONFIG_TRIAL_ADDRESSING;
    k->secrets =
        (struct volume_key_secrets){.node_keys = {NULL, read_clear_key(k) ? k->clear_key : NULL},
                                    .passphrases = {str_of(k->settings.previous_passphrase),
                                                    disk_settings_passphrase(&k->settings).text}};
    if (call->key_fd < 0)
        return rc < 0 ? rc : use_clear_key(k, err);
    const int key_rc = disk_settings_read_key(call->key_fd, k->disk_key, err);
    if (key_rc < 0)
        return key_rc;
    k->owner.node_key = k->secrets.node_keys[0] = k->disk_key;
    if (disk_passphrase_read_record(k->data_fd, k->disk_key, k->record))
        k->owner.record = k->record;
    return rc;
}

/* The node has got a TPM, and no disk needs the earlier key any more. */
static void erase_clear_key(const struct keys *k)
{
    struct err err = {0};
    if (file_erase(k->data_fd, VOLUME_KEYS_CLEAR_DIR "/" DISK_PASSPHRASE_FILE, &err) < 0 ||
        file_erase(k->data_fd, VOLUME_KEYS_CLEAR_DIR "/" DISK_KEY_PLAIN_FILE, &err) < 0 ||
        path_remove_tree(k->data_fd, VOLUME_KEYS_CLEAR_DIR) < 0)
        log_warn("cannot erase " VOLUME_KEYS_CLEAR_DIR ": %s",
                 err.code ? err.text : strerror(errno));
}

/* ---- one disk ---- */

static int note_directory(struct disk *d, const char *name, struct err *err)
{
    CLEANUP_FD int fd = -1;
    char claim[LOCAL_VOLUME_CLAIM_BYTES];
    struct fscrypt_key_id id;
    int rc = path_open_plain(d->fd, name, O_RDONLY | O_DIRECTORY, true, &fd);
    if (rc < 0 && (errno == ENOTDIR || errno == ELOOP || errno == EXDEV))
        return 0;
    if (rc < 0 || (rc = fscrypt_get_policy(fd, &id)) < 0)
        return rc == -E_NOT_FOUND ? 0 : err_set_errno(err, "%s", name);
    if (d->is_open && memcmp(&id, &d->id, sizeof id) == 0)
        return 0;
    d->others++;
    if (!strchr(name, '+') && d->locked++ < NAMED_VOLUMES_MAX) /* not a copy, nor deleted */
        str_shorten_append(d->names, sizeof d->names, "%s%s", d->names[0] ? ", " : "",
                           local_volume_claim(fd, claim) ? claim : name);
    return 0;
}

static int find_locked(struct disk *d, struct err *err)
{
    DIR *dir = path_open_dir(d->fd, ".");
    int rc = 0;
    d->others = d->locked = 0;
    d->names[0] = 0;
    for (const char *name; dir && rc == 0 && (name = path_next_name(dir));)
        rc = note_directory(d, name, err);
    if (rc == 0 && (!dir || errno))
        rc = err_set_errno(err, "cannot list the volumes");
    if (dir)
        closedir(dir);
    if (d->locked > NAMED_VOLUMES_MAX)
        str_shorten_append(d->names, sizeof d->names, " and %u more",
                           d->locked - NAMED_VOLUMES_MAX);
    return rc;
}

static int check_can_create(const struct keys *k, struct err *err)
{
    if (!format_allows(k->call->stored_format, GATE_ENCRYPTED_VOLUMES))
        return err_set(err, E_UNAVAILABLE, "the cluster's upgrade is not complete yet");
    if (!k->owner.node_key)
        return err_set(err, E_UNSUPPORTED,
                       "the node has neither a TPM nor a recovery passphrase: set "
                       "encryption.recovery_passphrase");
    return 0;
}

static int explain_open(int rc, struct err *err)
{
    const struct err why = *err;
    const char *remedy = "Restore its encrypted volumes from a backup";
    if (rc == -E_FORBIDDEN)
        remedy = "Set encryption.previous_passphrase to it";
    if (rc == -E_PERM)
        remedy = "Put the disk back. If that node is lost or reinstalled, delete and purge the "
                 "disk's encrypted volumes, and restore them from a backup";
    return err_set(err, -rc, "%s. %s", why.text, remedy);
}

/* One that cannot be opened is replaced only if it encrypts nothing. 1: there is none to use. */
static int get_key(struct keys *k, struct disk *d, uint8_t key[VOLUME_KEY_BYTES], struct err *err)
{
    int rc = volume_key_open(d->fd, &k->secrets, key, err);
    const bool is_useless = rc == -E_FORBIDDEN || rc == -E_PERM || rc == -E_CORRUPT;
    k->owner.is_new = rc < 0;
    if (!is_useless && rc != -E_NOT_FOUND)
        return rc;
    if (is_useless && (find_locked(d, NULL) < 0 || d->others))
        return explain_open(rc, err);
    if (!d->is_wanted)
        return 1;
    crypto_random(key, VOLUME_KEY_BYTES);
    return check_can_create(k, err);
}

static int unlock(struct keys *k, struct disk *d, uint8_t key[VOLUME_KEY_BYTES], struct err *err)
{
    struct operation_call *call = k->call;
    int rc = get_key(k, d, key, err);
    if (rc != 0)
        return rc < 0 ? rc : 0;
    if ((rc = volume_encryption_add_key(d->fd, key, &d->id, err)) == -E_UNSUPPORTED)
        return err_set(err, E_UNSUPPORTED, "its file system cannot encrypt: %s",
                       call->appliance ? "reboot the node, which turns that on"
                                       : "use ext4, and run tune2fs -O encrypt on its device");
    d->is_open = rc == 0;
    if (rc == 0 && k->owner.node_key && (k->owner.is_new || !k->on_trial) &&
        (rc = volume_key_store(d->fd, key, &k->owner, err)) < 0)
        return err_wrap(err, rc, "cannot store the key");
    if (rc > 0)
        json_append(call->arena, json_array_at(call->arena, call->result, "updated"),
                    json_new_cstr(call->arena, d->path));
    return rc < 0 ? rc : volume_encryption_set_key(d->fd, &d->id, err);
}

static void report(struct keys *k, const struct disk *d, const char *message)
{
    struct arena *a = k->call->arena;
    struct json *problem = json_new(a, JSON_OBJECT);
    json_set_cstr(a, problem, "message", message);
    if (d->locked)
        json_set_cstr(a, problem, "locked", d->names);
    json_set_key(a, json_object_at(a, k->call->result, "problems"), str_of(d->path), problem);
    k->is_incomplete = true;
}

static void visit(struct keys *k, const char *path)
{
    CLEANUP_FD int fd = -1;
    uint8_t key[VOLUME_KEY_BYTES];
    struct err err = {0}, loading = {0};
    struct disk d = {.path = path,
                     .is_wanted = path && json_get(json_get(k->call->arguments, "wanted"), path)};
    if (!path || file_open_dir(FILE_HERE, path, &fd, &err) < 0) {
        if (d.is_wanted)
            report(k, &d, err.text);
        k->is_incomplete = true;
        return;
    }
    if (!d.is_wanted && !file_exists(fd, VOLUME_KEY_FILE) && !file_exists(fd, VOLUME_KEY_COPY))
        return;
    d.fd = fd;
    if (!k->is_loaded && load_secrets(k, &loading) < 0)
        report(k, &d, loading.text);
    int rc = unlock(k, &d, key, &err);
    mem_wipe(key, sizeof key);
    const int listing_rc = find_locked(&d, rc < 0 ? NULL : &err);
    if (rc < 0 || listing_rc < 0)
        report(k, &d, loading.code ? loading.text : err.text);
    else if (d.locked)
        report(k, &d, "the key is no longer on the disk. Restore from a backup");
}

static void visit_data_disk(struct keys *k, const struct json *config)
{
    const struct operation_call *call = k->call;
    char id[DATA_DISK_ID_BYTES];
    const char *mount_point =
        call->appliance
            ? arena_printf(call->arena, "%s/" DATA_DISKS_DIR "/%s", call->data_dir, config->key.p)
            : json_path_cstr(config, "mount_point");
    if (mount_point && mount_point[0] && data_disk_is_mounted(mount_point) &&
        data_disk_dir_find(mount_point, id, NULL) == 0)
        visit(k, arena_printf(call->arena, "%s/" DATA_DISK_DIRECTORY_PREFIX "%s", mount_point, id));
    else
        k->is_incomplete = true; /* status.dataDisks says why */
}

int operation_volume_keys(struct operation_call *call, struct err *err)
{
    CLEANUP_FD int data_fd = -1;
    const struct json *settings;
    int rc = config_settings(call->arena, call->settings, &settings, err);
    if (rc < 0 || (rc = file_open_dir(FILE_HERE, call->data_dir, &data_fd, err)) < 0)
        return rc;
    struct keys k = {.call = call, .data_fd = data_fd};
    visit(&k, arena_printf(call->arena, "%s/volumes", call->data_dir));
    for (const struct json *m = json_first(json_path(settings, "storage.data_disks")); m;
         m = m->next)
        visit_data_disk(&k, m);
    if (k.secrets.node_keys[0] && k.secrets.node_keys[1] && !k.is_incomplete && !k.on_trial)
        erase_clear_key(&k);
    json_set_bool(call->arena, call->result, "inUse", k.is_loaded);
    json_set_bool(call->arena, call->result, "onTrial", k.on_trial);
    mem_wipe(&k, sizeof k);
    return 0;
}
