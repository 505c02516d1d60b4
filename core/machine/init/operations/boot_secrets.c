/*
 * Takes the secrets off the boot partition. See encryption.h. Each step is durable before the next,
 * and the node boots after any of them:
 *
 *   1. the secrets are stored on the state partition, and read back
 *   2. keelson.yaml is replaced with one that lists them
 *   3. the other files with secrets are removed
 *   4. all free space is overwritten, which holds those files and every earlier copy
 */
#include <time.h>
#include <unistd.h>

#include "kernel-glue/abi/subprocess.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"
#include "lib/release/format_gate.h"
#include "machine/config/config_import.h"
#include "machine/config/config_sources.h"
#include "machine/config/disk_image/esp_secrets.h"
#include "machine/init/operations/boot_slots.h"
#include "machine/init/operations/encryption.h"
#include "machine/init/setup/setup_layers.h"

#define FILE_NAME "keelson.yaml"

struct parts {
    struct err err;
    int secret_count;
    size_t rest_bytes, secrets_bytes;
    char rest[CONFIG_FILE_MOST], secrets[CONFIG_LAYERS_MAX_BYTES];
};

static int compute_parts(struct arena *a, struct str file, struct str imported, struct parts *p)
{
    CLEANUP_BUF struct buf rest, secrets;
    buf_init(&rest, sizeof p->rest - 1);
    buf_init(&secrets, sizeof p->secrets - 1);
    int rc = setup_confine_parser(&p->err);
    if (rc < 0 || (rc = config_import_join(a, file, imported, &file, &p->err)) < 0 ||
        (rc = config_import_split(a, file, &rest, &secrets, &p->err)) < 0)
        return rc;
    p->secret_count = rc;
    memcpy(p->rest, buf_str(&rest).p, p->rest_bytes = buf_len(&rest));
    memcpy(p->secrets, buf_str(&secrets).p, p->secrets_bytes = buf_len(&secrets));
    return 0;
}

struct split_input {
    const struct operation_call *call;
    struct str file, imported;
};

static int split_in_child(const void *ctx, void *result)
{
    const struct split_input *in = ctx;
    struct parts *p = result;
    setup_forget_key(in->call->key_fd);
    if (compute_parts(in->call->arena, in->file, in->imported, p) == 0)
        p->err.code = 0;
    return 0;
}

/* In a child without rights, since this process still needs its own. */
static int split(struct operation_call *call, struct str file, struct str imported, struct parts *p,
                 struct err *err)
{
    const struct split_input in = {call, file, imported};
    const struct subprocess_function parser = {
        .name = "the parser", .fn = split_in_child, .ctx = &in};
    if (subprocess_call(&parser, p, sizeof *p, err) != 0)
        return err_wrap(err, -E_IO, "cannot read keelson.yaml");
    if (p->rest_bytes >= sizeof p->rest || p->secrets_bytes >= sizeof p->secrets)
        return err_set(err, E_INTERNAL, "cannot read keelson.yaml: the parser failed");
    return p->err.code ? err_set(err, E_INVALID, "%.500s", p->err.text) : 0;
}

static int store_secrets(struct operation_call *call, struct str secrets, struct err *err)
{
    struct str stored;
    int rc = setup_write_stored(call->arena, call->data_dir, CONFIG_IMPORTED_NAME, secrets, err);
    if (rc == 0)
        rc = setup_read_stored(call->arena, call->data_dir, CONFIG_IMPORTED_NAME, &stored, err);
    if (rc == 0 && !str_eq(stored, secrets))
        rc = err_set(err, E_IO, "the imported secrets differ when they are read back");
    return rc;
}

static int import(struct operation_call *call, const struct fat_place *esp, bool *changed,
                  struct err *err)
{
    CLEANUP_BUF struct buf file;
    struct parts *p = arena_alloc(call->arena, sizeof *p);
    struct str imported;
    buf_init(&file, CONFIG_FILE_MOST);
    if (!p)
        return err_set(err, E_NOMEM, "out of memory");
    memset(p, 0, sizeof *p);
    int rc = fat_get(esp, FILE_NAME, &file, err);
    if (rc == -E_NOT_FOUND)
        return 0;
    if (rc < 0 ||
        (rc = setup_read_stored(call->arena, call->data_dir, CONFIG_IMPORTED_NAME, &imported,
                                err)) < 0 ||
        (rc = split(call, buf_str(&file), imported, p, err)) < 0)
        return rc;
    const struct str rest = str_make(p->rest, p->rest_bytes);
    const struct str secrets = str_make(p->secrets, p->secrets_bytes);
    if ((p->secret_count || imported.n) && !str_eq(secrets, imported) &&
        (rc = store_secrets(call, secrets, err)) < 0)
        return rc;
    if (str_eq(rest, buf_str(&file)))
        return 0;
    *changed = true;
    return fat_put(esp, FILE_NAME, rest, (int64_t)time(NULL), err);
}

static bool is_erased(const void *keep_kubeconfig, const char *path, bool secret)
{
    return secret && !str_eq_nocase(str_of(path), STR(FILE_NAME)) &&
           !(*(const bool *)keep_kubeconfig &&
             str_eq_nocase(str_of(path), STR("admin.kubeconfig")));
}

static int check(struct operation_call *call, const struct slots *slots, struct err *err)
{
    struct config_sources sources = {0};
    int rc =
        call->input_fd < 0 ? 0 : config_sources_read(call->arena, call->input_fd, &sources, err);
    if (rc < 0)
        return rc;
    if (sources.state == CONFIG_TRIAL || sources.state == CONFIG_TRIAL_ADDRESSING)
        return err_set(err, E_AGAIN, "waiting for the configuration to be confirmed");
    if (slots_on_trial(slots) || !format_allows(call->stored_format, GATE_SECRET_FILES))
        return err_set(err, E_AGAIN, "waiting until the running release can no longer roll back");
    return 0;
}

int operation_remove_boot_secrets(struct operation_call *call, struct err *err)
{
    struct boot_slots b;
    bool changed = false;
    const struct fat_place *esp = &b.slots.at[0].volume;
    int rc = boot_slots_open(&b, call->arena, call->data_dir, true, err);
    const bool keep_kubeconfig = file_exists(FILE_HERE, KUBECONFIG_IS_NEW_FILE);
    if (rc == 0 && (rc = check(call, &b.slots, err)) == 0 &&
        (rc = import(call, esp, &changed, err)) == 0)
        rc = esp_secrets_erase(esp, is_erased, &keep_kubeconfig, err);
    boot_slots_close(&b);
    json_set_bool(call->arena, call->result, "changed", changed || rc > 0);
    return rc < 0 ? rc : 0;
}
