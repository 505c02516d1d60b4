/* See encryption.h. boot_secrets.c has the last operation. */
#include "machine/init/operations/encryption.h"

#include <unistd.h>

#include "controlplane/backup/sealed_backups.h"
#include "controlplane/join/offline_open.h"
#include "controlplane/keys/wrap_keys.h"
#include "lib/port/disk_dir.h"
#include "lib/port/file.h"
#include "lib/release/format_gate.h"
#include "machine/config/config_import.h"
#include "machine/config/config_sources.h"
#include "machine/config/disk_image/esp_secrets.h"
#include "machine/init/operations/boot_slots.h"
#include "machine/init/operations/volume_keys.h"
#include "machine/init/setup/disk_settings.h"
#include "machine/init/setup/setup_layers.h"
#include "machine/init/setup/setup_state.h"

enum { WRAP_FILE_MAX_BYTES = 64 * 1024, LISTING_MAX_BYTES = 64 * 1024, PROBLEM_MAX_BYTES = 1024 };

struct findings {
    struct arena *arena;
    struct json *encrypted, *clear;
    const char *prefix;
    bool store_needs_tpm;
};

static void add(void *ctx, const char *name, bool encrypted)
{
    const struct findings *f = ctx;
    json_append(f->arena, encrypted ? f->encrypted : f->clear,
                json_new_cstr(f->arena, arena_printf(f->arena, "%s%s", f->prefix, name)));
}

static int find_secret_files(struct findings *f, int data_fd, struct err *err)
{
    static const char *const directories[] = {"keys/", "node/", CONFIG_STORED_DIR "/"};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < sizeof directories / sizeof directories[0]; i++) {
        f->prefix = directories[i];
        rc = secret_file_list(data_fd, directories[i], setup_secret_files, add, f, err);
    }
    f->prefix = "";
    return rc;
}

/* The store is as well protected as the keys that wrap its keys: see controlplane/keys/wrap_keys.h.
 */
static void find_store(struct findings *f, int data_fd)
{
    char *text = arena_alloc(f->arena, WRAP_FILE_MAX_BYTES);
    size_t n;
    if (!text || file_read(data_fd, "keys/store.key", text, WRAP_FILE_MAX_BYTES, &n, NULL) < 0)
        return;
    add(f, "store", str_find(str_make(text, n), STR(" plain ")) < 0);
    f->store_needs_tpm = !wrap_keys_are_recoverable(str_make(text, n));
    mem_wipe(text, n);
}

static int find_backups(struct findings *f, int data_fd, struct err *err)
{
    CLEANUP_BUF struct buf names;
    struct disk disk;
    int fd;
    buf_init(&names, SEALED_BACKUPS_NAMES_MAX_BYTES);
    if (file_open_dir(data_fd, "store/backups", &fd, NULL) < 0)
        return 0;
    int rc = disk_dir_open(fd, &disk);
    close(fd);
    if (rc == 0) {
        rc = sealed_backups_list_clear(&disk, &names);
        disk.ops->done(disk.ctx);
    }
    if (buf_len(&names))
        add(f, "store/backups", false);
    return rc < 0 ? err_set(err, -rc, "store/backups: %s", err_text(rc)) : 0;
}

static int find_in_state(struct operation_call *call, struct findings *f, struct err *err)
{
    char problem[PROBLEM_MAX_BYTES];
    size_t n;
    int fd, rc = file_open_dir(FILE_HERE, call->data_dir, &fd, err);
    if (rc < 0)
        return rc;
    if ((rc = find_secret_files(f, fd, err)) == 0)
        rc = find_backups(f, fd, err);
    find_store(f, fd);
    if (!format_allows(call->stored_format, GATE_SECRET_FILES))
        add(f, "pods", false);
    if (json_path_bool(call->arguments, "offlineRestart", false) &&
        file_exists(fd, "node/" OFFLINE_DIR))
        add(f, "node/" OFFLINE_DIR, secret_file_has_key());
    if (file_exists(fd, "admin.kubeconfig"))
        add(f, "admin.kubeconfig", false);
    if (file_exists(fd, VOLUME_KEYS_CLEAR_DIR))
        add(f, VOLUME_KEYS_CLEAR_DIR, false);
    json_set_bool(f->arena, call->result, "tpm",
                  call->key_fd >= 0 && !file_exists(fd, DISK_KEY_PROBLEM_FILE) &&
                      !file_exists(fd, DISK_KEY_PLAIN_FILE));
    if (file_read(fd, DISK_KEY_PROBLEM_FILE, problem, sizeof problem, &n, NULL) == 0)
        json_set_cstr(f->arena, call->result, "message",
                      arena_printf(f->arena, "the TPM is not used: %s", problem));
    close(fd);
    return rc;
}

static int find_on_esp(struct findings *f, const struct fat_place *esp, struct str *ret_file,
                       struct err *err)
{
    CLEANUP_BUF struct buf names, text;
    struct str rest, name;
    buf_init(&names, LISTING_MAX_BYTES);
    buf_init(&text, CONFIG_FILE_MOST);
    int rc = esp_secrets_list(esp, &names, err);
    for (rest = buf_str(&names); rc == 0 && rest.n && str_split(&rest, '\n', &name);) {
        if (str_eq_nocase(name, STR("keelson.yaml")))
            rc = fat_get(esp, "keelson.yaml", &text, err);
        else
            add(f, arena_strndup(f->arena, name.p, name.n), false);
    }
    *ret_file = arena_str(f->arena, buf_str(&text));
    return rc < 0 ? err_wrap(err, rc, "the boot partition") : 0;
}

/* *ret_file: keelson.yaml as it is stored. */
static int find_at_boot(struct operation_call *call, struct findings *f, struct str *ret_file,
                        struct err *err)
{
    struct boot_slots b;
    if (file_exists(FILE_HERE, "/dev/disk/by-label/cidata") ||
        file_exists(FILE_HERE, "/dev/disk/by-label/CIDATA"))
        add(f, "cidata", false);
    f->prefix = "boot/";
    int rc = boot_slots_open(&b, call->arena, call->data_dir, false, err);
    if (rc == 0)
        rc = find_on_esp(f, &b.slots.at[0].volume, ret_file, err);
    boot_slots_close(&b);
    return rc == -E_UNSUPPORTED ? 0 : rc;
}

static void add_message(struct operation_call *call, const char *message)
{
    const char *before = json_path_cstr(call->result, "message");
    json_set_cstr(call->arena, call->result, "message",
                  arena_printf(call->arena, "%s%s%s", before, before[0] ? "; " : "", message));
}

/* The key is on the disk, so nothing that it encrypts is protected. */
static void expose(struct operation_call *call, struct findings *f, const char *why)
{
    for (const struct json *name = json_first(f->encrypted); name; name = name->next)
        json_append(f->arena, f->clear, json_new_str(f->arena, json_str(name)));
    f->encrypted = json_new(f->arena, JSON_ARRAY);
    add_message(call, why);
}

/* file: keelson.yaml as it is stored. One that does not parse may hold anything. */
static void find_passphrase(struct operation_call *call, struct findings *f, int data_fd,
                            const struct config_sources *running, struct str file)
{
    CLEANUP_DISK_SETTINGS struct disk_settings wanted = {0}, stored = {0};
    uint8_t key[DISK_KEY_BYTES];
    struct err err = {0};
    const bool is_confirmed =
        running->state == CONFIG_CONFIRMED &&
        disk_settings_read(running, STR(""), call->key_fd, &wanted, &err) == 0;
    const bool is_known = disk_settings_read(&(struct config_sources){.file = file}, STR(""),
                                             call->key_fd, &stored, &err) == 0;
    if (disk_settings_read_key(call->key_fd, key, &err) < 0) {
        add_message(call, err.text);
        return;
    }
    const bool is_set = disk_passphrase_is_set(data_fd, key);
    const bool is_current = !is_confirmed || disk_passphrase_is_current(
                                                 data_fd, key, disk_settings_passphrase(&wanted));
    json_set_bool(f->arena, call->result, "recoveryPassphrase",
                  is_set && is_current && !f->store_needs_tpm);
    if (!is_current)
        add_message(call, "the configured recovery passphrase is not stored; see the node's log");
    if (file_exists(data_fd, DISK_KEY_PLAIN_FILE))
        expose(call, f, "the disk key is stored in clear text, because of encryption.tpm");
    else if (is_set && !is_known)
        expose(call, f, "keelson.yaml is invalid, and may hold the passphrase of the disk");
    else if (disk_passphrase_matches(data_fd, key, str_of(stored.recovery_passphrase)) ||
             disk_passphrase_matches(data_fd, key, str_of(stored.backup_passphrase)))
        expose(call, f, "keelson.yaml holds the passphrase that unlocks the disk");
    mem_wipe(key, sizeof key);
}

/* A file that does not parse may hold anything. */
static bool has_secrets(struct arena *a, struct str file)
{
    struct config *scratch = arena_alloc(a, sizeof *scratch);
    struct config_leaves leaves;
    struct json *root;
    struct err err = {0};
    if (!scratch || config_read_text(a, "keelson.yaml", file, scratch, &root, &err) < 0)
        return true;
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++)
        if (l->hidden && !json_absent(json_path(root, l->key->path)))
            return true;
    return false;
}

static void set_sorted(struct arena *a, struct json *to, const char *member, struct json *names)
{
    struct json *sorted = json_count(names) ? json_array_at(a, to, member) : NULL;
    while (json_count(names)) {
        const struct json *first = json_first(names);
        uint32_t index = 0, first_index = 0;
        for (const struct json *name = first; name; name = name->next, index++)
            if (str_cmp(json_str(name), json_str(first)) < 0) {
                first = name;
                first_index = index;
            }
        json_append(a, sorted, json_new_str(a, json_str(first)));
        json_remove_at(names, first_index);
    }
}

int operation_encryption_status(struct operation_call *call, struct err *err)
{
    struct arena *a = call->arena;
    struct findings f = {a, json_new(a, JSON_ARRAY), json_new(a, JSON_ARRAY), "", false};
    struct config_sources running = {.file = STR("")};
    int fd;
    json_set_i64(a, call->result, "storedFormat", call->stored_format);
    int rc = call->input_fd < 0 ? 0 : config_sources_read(a, call->input_fd, &running, err);
    struct str file = call->appliance ? STR("") : running.file;
    if (rc == 0 && (rc = find_in_state(call, &f, err)) == 0 && call->appliance)
        rc = find_at_boot(call, &f, &file, err);
    if (rc == 0 && call->key_fd >= 0 &&
        (rc = file_open_dir(FILE_HERE, call->data_dir, &fd, err)) == 0) {
        find_passphrase(call, &f, fd, &running, file);
        close(fd);
    }
    setup_forget_key(call->key_fd);
    if (rc < 0 || (rc = setup_confine_parser(err)) < 0)
        return rc;
    if (has_secrets(a, file))
        add(&f, "keelson.yaml", false);
    set_sorted(a, call->result, "protected", f.encrypted);
    set_sorted(a, call->result, "clear", f.clear);
    return 0;
}

int operation_unlock(struct operation_call *call, struct err *err)
{
    uint8_t key[DISK_KEY_BYTES];
    int data_fd, key_fd, rc = file_open_dir(FILE_HERE, call->data_dir, &data_fd, err);
    if (rc < 0)
        return rc;
    rc = disk_passphrase_unlock(data_fd, json_path_str(call->arguments, "passphrase"), key, err);
    close(data_fd);
    if (rc == 0 && (rc = file_memory("disk-key", str_make(key, sizeof key), &key_fd, err)) == 0)
        imsg_put_fd(call->to_supervisor, key_fd); /* lives until this process ends */
    mem_wipe(key, sizeof key);
    return rc;
}

int operation_raise_format(struct operation_call *call, struct err *err)
{
    struct boot_slots b;
    int fd, rc = 0;
    if (call->appliance) {
        rc = boot_slots_open(&b, call->arena, call->data_dir, false, err);
        if (rc == 0 && slots_on_trial(&b.slots))
            rc = err_set(err, E_AGAIN, "waiting for the trial of the running release to end");
        boot_slots_close(&b);
    }
    if (rc < 0 && rc != -E_UNSUPPORTED)
        return rc;
    if ((rc = file_open_dir(FILE_HERE, call->data_dir, &fd, err)) < 0)
        return rc;
    rc = setup_write_format(fd, call->key_fd, call->to_supervisor, err);
    close(fd);
    return rc;
}
