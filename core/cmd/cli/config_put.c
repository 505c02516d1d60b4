/*
 * `keelson config put`: replaces the keelson.yaml of a disk image without losing the identity that
 * `config new` gave it. The image may hold the only copy of the CA behind admin.kubeconfig.
 *
 * An image that joins a cluster inherits nothing: it must not carry the CA's key, and a name would
 * keep it from serving several machines.
 */
#include <limits.h>
#include <stdio.h>

#include "cmd/cli/args.h"
#include "cmd/cli/commands.h"
#include "cmd/cli/config_file.h"
#include "cmd/cli/config_image.h"
#include "cmd/cli/terminal.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/yaml/yaml.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"
#include "machine/config/config.h"

static const char *const identity_keys[] = {"ca", "name", "endpoint", "releases", "encryption"};
enum { IDENTITY_KEYS = sizeof identity_keys / sizeof identity_keys[0], SUFFIX_BYTES = 4 };

struct put {
    const char *image, *file;
    struct arena arena;
    struct buf former_text, merged_text;
    struct json *former; /* NULL: the image has no file, or one that is not YAML */
    struct json *config; /* FILE, and what is kept */
    bool kept[IDENTITY_KEYS];
    char backup[PATH_MAX]; /* where the former file was saved, or "" */
};

static bool joins(const struct json *config)
{
    return !json_absent(json_get(config, "join"));
}

/* Returns whether anything was kept. */
static bool keep_identity(struct put *p)
{
    bool any = false;
    if (joins(p->config) || joins(p->former))
        return false;
    for (size_t i = 0; i < IDENTITY_KEYS; i++) {
        const struct json *value = json_get(p->former, identity_keys[i]);
        if (json_absent(value) || !json_absent(json_get(p->config, identity_keys[i])))
            continue;
        json_set(&p->arena, p->config, identity_keys[i], json_clone(&p->arena, value));
        any = p->kept[i] = true;
    }
    return any;
}

static bool loses_ca(const struct put *p)
{
    if (!p->former)
        return str_find(buf_str(&p->former_text), STR("PRIVATE KEY")) >= 0;
    struct str key = str_trim(json_path_str(p->former, "ca.key"));
    return key.n && !str_eq(key, str_trim(json_path_str(p->config, "ca.key")));
}

int config_file_save(const char *path, struct str text, char ret_copy[PATH_MAX], struct err *err)
{
    uint8_t digest[SHA256_BYTES];
    char suffix[2 * SUFFIX_BYTES + 1] = "";
    sha256_of(text, digest);
    hex_encode(suffix, digest, SUFFIX_BYTES);
    if (!str_format(ret_copy, PATH_MAX, "%s.%s.yaml", path, suffix))
        return err_set(err, E_LIMIT, "the path is too long for a copy beside it: %s", path);
    int rc = file_write_atomic(FILE_HERE, ret_copy, text, 0600, err);
    return rc < 0 ? err_wrap(err, rc, "cannot save the keys that %s would lose", path) : 0;
}

static int put_text(struct put *p, struct str text, struct err *err)
{
    struct err ignored = {0};
    int rc = config_file_check(p->file, text, err);
    if (rc == 0)
        rc = config_parse_yaml(&p->arena, text, &p->config, NULL, err);
    if (rc == 0)
        rc = config_image_get(p->image, &p->former_text, err);
    if (rc < 0)
        return rc;
    if (json_absent(p->config))
        p->config = json_new(&p->arena, JSON_OBJECT);
    if (config_parse_yaml(&p->arena, buf_str(&p->former_text), &p->former, NULL, &ignored) < 0)
        p->former = NULL;
    if (keep_identity(p)) {
        yaml_write(&p->merged_text, p->config);
        if (p->arena.failed || p->merged_text.failed)
            return err_set(err, E_TOO_LARGE, "%s is too large with the image's CA", p->file);
        text = buf_str(&p->merged_text);
        if ((rc = config_file_check("keelson.yaml", text, err)) < 0)
            return err_wrap(err, rc, "%s with the settings that are kept from %s", p->file,
                            p->image);
    }
    if (loses_ca(p) &&
        (rc = config_file_save(p->image, buf_str(&p->former_text), p->backup, err)) < 0)
        return rc;
    return config_image_put(p->image, text, err);
}

static void report(const struct put *p)
{
    printf("Wrote %s into %s as keelson.yaml.\n", p->file, p->image);
    for (size_t i = 0; i < IDENTITY_KEYS; i++) {
        const char *value = json_path_cstr(p->former, identity_keys[i]);
        if (p->kept[i])
            printf("Kept from the image: %s%s%s\n", identity_keys[i], value[0] ? ": " : "", value);
    }
    if (p->backup[0])
        printf("The image's former CA is no longer in it. That file is saved as %s: keep it "
               "secret.\n",
               p->backup);
    if (joins(p->config) && json_absent(json_get(p->config, "name")))
        printf("The file sets no name: each new machine takes one from DHCP or its hardware.\n");
}

int config_file_put(const char *image, const char *name, struct str text, struct err *err)
{
    struct put p = {.image = image, .file = name};
    arena_init(&p.arena, (size_t)32 * CONFIG_FILE_MOST);
    buf_init(&p.former_text, CONFIG_FILE_MOST);
    buf_init(&p.merged_text, CONFIG_FILE_MOST - 1);
    const int rc = put_text(&p, text, err);
    if (rc == 0)
        report(&p);
    buf_done(&p.former_text);
    buf_done(&p.merged_text);
    arena_done(&p.arena);
    return rc;
}

int config_put_main(const struct args *a)
{
    CLEANUP_ARENA struct arena arena = {0};
    const char *image = a->flags[FLAG_IMAGE], *file = a->words[0];
    struct err err = {0};
    struct str text;
    if (!image)
        return args_error(a, "config put requires --image IMAGE");
    arena_init(&arena, CONFIG_FILE_ARENA_BYTES);
    int rc = config_file_read(&arena, file, &text, &err);
    if (rc == 0)
        rc = config_file_put(image, file, text, &err);
    return terminal_exit_status(rc, &err);
}
