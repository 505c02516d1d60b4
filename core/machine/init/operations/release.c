/* See release.h. */
#include "machine/init/operations/release.h"

#include <fcntl.h>
#include <unistd.h>

#include "drivers/boot/modules.h"
#include "kernel-glue/abi/path.h"
#include "lib/port/disk_dir.h"
#include "lib/port/file.h"
#include "lib/port/image_store.h"
#include "lib/port/kernel_names.h"
#include "machine/init/operations/boot_slots.h"
#include "machine/init/operations/kernel_arguments.h"

#define BUILT_IN_KEYS "/lib/release-keys.pem"

enum { KEYS_MAX_BYTES = 64 << 10, ID_MAX_BYTES = 253 };

typedef int slots_action_fn(struct operation_call *call, struct slots *s, struct err *err);

static int with_slots(struct operation_call *call, bool write, slots_action_fn *action,
                      struct err *err)
{
    struct boot_slots b;
    struct arena *a = call->arena;
    int rc = boot_slots_open(&b, a, call->data_dir, write, err);
    if (rc == 0 && (rc = action(call, &b.slots, err)) == 0) {
        json_set(a, call->result, "slots", slots_describe(&b.slots));
        json_set(a, call->result, "attempt", b.slots.attempt);
        if (b.slots.attempt_unreadable)
            json_set_bool(a, call->result, "attemptUnreadable", true);
        json_set_bool(a, call->result, "onTrial",
                      slots_on_trial(&b.slots) || (slots_arguments_on_trial(&b.slots) &&
                                                   !slots_arguments_are_requested(&b.slots)));
        const char *cause = slots_other_not_found(&b.slots);
        if (cause && b.slots.other->state == SLOT_GOOD)
            json_set_cstr(a, call->result, "notFound", cause);
        imsg_put_u64(call->to_supervisor, TAG_STEP_FIRST, (uint64_t)slots_trial_seconds(&b.slots));
    }
    boot_slots_close(&b);
    return rc;
}

static void review_arguments(struct operation_call *call, const struct slots *s)
{
    struct err why = {0};
    const char *configured;
    bool needs_trial = false;
    int rc = kernel_arguments_configured(call->arena, call->settings, &configured, &why);
    if (rc == 0 && (rc = slots_arguments_review(s, configured, &needs_trial, &why)) == 0 &&
        needs_trial)
        rc = err_set(&why, E_AGAIN, "the next boot tries them");
    if (rc < 0)
        json_set_str(call->arena, call->result, "argumentsProblem",
                     arena_str(call->arena, str_of(why.text)));
}

static int note(struct operation_call *call, struct slots *s, struct err *err)
{
    struct str check = json_path_str(call->arguments, "check");
    review_arguments(call, s);
    return check.n ? slots_note_check(s, check, json_path_str(call->arguments, "checkReason"), err)
                   : 0;
}

static int read_version(const struct operation_call *call, const char **ret_version,
                        struct err *err)
{
    struct release_version version;
    struct str text = json_path_str(call->arguments, "version");
    int rc = release_version_parse(text, &version, err);
    if (rc < 0)
        return err_wrap(err, rc, "version");
    *ret_version = text.p;
    return 0;
}

/* From the image and from the supervisor's settings: the caller has no say. */
static int read_keys(const struct operation_call *call, struct buf *keys, struct err *err)
{
    struct json *settings = NULL;
    char *built_in = arena_alloc(call->arena, KEYS_MAX_BYTES);
    size_t n;
    int rc = built_in ? file_read(FILE_HERE, BUILT_IN_KEYS, built_in, KEYS_MAX_BYTES, &n, err)
                      : err_set(err, E_NOMEM, "out of memory");
    if (rc == 0 && call->settings[0])
        rc = json_parse(call->arena, str_of(call->settings), NULL, &settings, err);
    if (rc < 0)
        return rc;
    buf_append(keys, built_in, n);
    for (const struct json *key = json_first(json_path(settings, "releases.keys")); key;
         key = key->next)
        buf_printf(keys, "%s\n", json_cstr(key));
    return keys->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

/* A trial must not depend on it. If the keys cannot be read, staging says so. */
static void describe_accepted(struct operation_call *call)
{
    CLEANUP_BUF struct buf keys;
    struct arena *a = call->arena;
    buf_init(&keys, (size_t)2 * KEYS_MAX_BYTES);
    if (read_keys(call, &keys, NULL) < 0)
        return;
    struct json *accepts = json_object_at(a, call->result, "accepts");
    if (buf_len(&keys))
        json_set_str(a, accepts, "keys", arena_str(a, buf_str(&keys)));
    json_set_i64(a, accepts, "maxKernelBytes", RELEASE_KERNEL_MAX_BYTES);
    json_set_cstr(a, accepts, "reportedBy", keelson_version);
}

int operation_release_status(struct operation_call *call, struct err *err)
{
    describe_accepted(call);
    return with_slots(call, false, note, err);
}

static int open_layer(const struct operation_call *call, struct str digest, struct disk *ret_files,
                      struct err *err)
{
    int data_fd, layer_fd;
    if (!image_digest_ok(digest))
        return err_set(err, E_INVALID, "the layer's digest is malformed");
    const char *path = arena_printf(call->arena, "images/layers/%s", digest.p + strlen("sha256:"));
    int rc = path ? file_open_dir(FILE_HERE, call->data_dir, &data_fd, err) : -E_NOMEM;
    if (rc < 0)
        return rc;
    rc = path_open_plain(data_fd, path, O_RDONLY | O_DIRECTORY, false, &layer_fd);
    close(data_fd);
    if (rc == 0) {
        rc = disk_dir_open(layer_fd, ret_files);
        close(layer_fd);
    }
    return rc < 0 ? err_set(err, rc == -E_NOT_FOUND ? E_AGAIN : -rc,
                            "cannot open its layer in the image store: %s", err_text(rc))
                  : 0;
}

/* The node's own files may be of a newer format than the cluster's. */
static int64_t format_to_read(const struct operation_call *call)
{
    const int64_t format = json_path_i64(call->arguments, "storedFormat", RELEASE_FORMAT_WRITES);
    return format > call->stored_format ? format : call->stored_format;
}

static struct str needed_modules(const struct operation_call *call)
{
    CLEANUP_BUF struct buf names;
    struct json *settings;
    char name[MODULE_NAME_BYTES];
    buf_init(&names, RELEASE_MANIFEST_MAX_BYTES);
    if (json_path_bool(call->arguments, "allowModuleLoss", false))
        return STR("");
    modules_list_in_use("", &names);
    if (json_parse(call->arena, str_of(call->settings), NULL, &settings, NULL) == 0)
        for (const struct json *m = json_first(json_path(settings, "kernel.modules")); m;
             m = m->next)
            if (module_name(json_str(m), name) && modules_is_loaded(name))
                buf_printf(&names, " %s", name);
    return arena_str(call->arena, buf_str(&names));
}

static int stage(struct operation_call *call, struct slots *s, struct err *err)
{
    CLEANUP_BUF struct buf keys;
    struct disk files = {0};
    struct str layer = json_path_str(call->arguments, "layer");
    struct slots_release r = {.stored_format = format_to_read(call),
                              .files = layer.n ? &files : NULL,
                              .modules = needed_modules(call)};
    buf_init(&keys, (size_t)2 * KEYS_MAX_BYTES);
    int rc = read_version(call, &r.version, err);
    if (rc < 0 || (rc = read_keys(call, &keys, err)) < 0 ||
        (layer.n && (rc = open_layer(call, layer, &files, err)) < 0))
        return rc;
    r.keys = buf_str(&keys);
    rc = slots_stage(s, &r, err);
    if (files.ops)
        files.ops->done(files.ctx);
    return rc;
}

int operation_release_stage(struct operation_call *call, struct err *err)
{
    return with_slots(call, true, stage, err);
}

static int activate(struct operation_call *call, struct slots *s, struct err *err)
{
    struct slots_activation a = {
        .request = json_path_cstr(call->arguments, "request"),
        .node_uid = json_path_cstr(call->arguments, "nodeUID"),
        .trial_s = json_path_i64(call->arguments, "trialSeconds", RELEASE_TRIAL_DEFAULT_S)};
    if (!a.request[0] || strlen(a.request) > ID_MAX_BYTES || strlen(a.node_uid) > ID_MAX_BYTES)
        return err_set(err, E_INVALID, "request must have 1 to %d bytes", ID_MAX_BYTES);
    if (a.trial_s < RELEASE_TRIAL_MIN_S || a.trial_s > RELEASE_TRIAL_MAX_S)
        return err_set(err, E_INVALID, "trialSeconds must be between %d and %d",
                       RELEASE_TRIAL_MIN_S, RELEASE_TRIAL_MAX_S);
    int rc = read_version(call, &a.version, err);
    return rc < 0 ? rc : slots_activate(s, &a, err);
}

int operation_release_activate(struct operation_call *call, struct err *err)
{
    return with_slots(call, true, activate, err);
}

static int confirm(struct operation_call *call, struct slots *s, struct err *err)
{
    (void)call;
    return boot_slots_confirm(s, err);
}

int operation_release_confirm(struct operation_call *call, struct err *err)
{
    return with_slots(call, true, confirm, err);
}
