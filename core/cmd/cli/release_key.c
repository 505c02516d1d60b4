/* See release_key.h. */
#include "cmd/cli/release_key.h"

#include "cmd/cli/input.h"
#include "cmd/cli/node.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"
#include "lib/port/signature.h"
#include "lib/port/workstation.h"

enum { KEY_MAX_BYTES = 64 << 10, ARENA_BYTES = 1 << 20 };

static int create(const char *path, struct err *err)
{
    CLEANUP_BUF struct buf pem;
    struct crypto_key *key;
    buf_init(&pem, KEY_MAX_BYTES);
    int rc = crypto_key_generate(&key, err);
    if (rc < 0)
        return rc;
    rc = crypto_key_private_pem(key, &pem);
    crypto_key_free(key);
    return rc < 0 ? err_set(err, -rc, "cannot encode the release key: %s", err_text(rc))
                  : workstation_create(path, buf_str(&pem), err);
}

static int read_public(struct release_key *key, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct str pem;
    arena_init(&a, ARENA_BYTES);
    const int rc = input_read(&a, key->path, KEY_MAX_BYTES, &pem, err);
    if (rc < 0 || signature_public_key(pem, &key->public_pem))
        return rc;
    return err_set(err, E_INVALID,
                   "%s is not a release key in unencrypted PEM: Ed25519, ECDSA, or RSA of 2048 "
                   "bits or more",
                   key->path);
}

int release_key_set_up(struct release_key *key, const char *given, const char *dir, struct err *err)
{
    struct err why = {0};
    *key = (struct release_key){0};
    buf_init(&key->public_pem, KEY_MAX_BYTES);
    if (!(given ? str_copy(key->path, sizeof key->path, str_of(given))
                : str_format(key->path, sizeof key->path, "%s/" RELEASE_KEY_FILE, dir)))
        return err_set(err, E_LIMIT, "the path of the release key is too long");
    if (!given && !file_exists(FILE_HERE, key->path)) {
        key->created = !file_exists(FILE_HERE, RELEASE_KEY_FILE);
        if (!key->created)
            STR_MUST_COPY(key->path, sizeof key->path, STR("./" RELEASE_KEY_FILE));
    }
    const int rc = key->created ? create(key->path, err) : 0;
    if (given || key->created)
        return rc < 0 ? rc : read_public(key, err);
    if (read_public(key, &why) < 0) {
        terminal_line(stderr,
                      "Warning: %s. The node will trust only the keys that are built into its "
                      "image, unless you name a public key with --release-key.",
                      why.text);
        key->path[0] = 0;
    }
    return 0;
}

static struct str effective_keys(const struct json *machine)
{
    for (const struct json *e = json_first(json_path(machine, "status.configuration.effective")); e;
         e = e->next)
        if (str_is(json_path_str(e, "key"), "releases.keys"))
            return json_path_str(e, "value");
    return STR("");
}

/* The list releases.keys of a NodeMachine's effective configuration. NULL: none, or too long. */
static struct json *release_keys_of_machine(struct arena *a, const struct json *machine)
{
    struct json *keys;
    return json_parse(a, effective_keys(machine), NULL, &keys, NULL) == 0 &&
                   json_is(keys, JSON_ARRAY)
               ? keys
               : NULL;
}

/* Only from Members: a worker writes its own status, and could name a key of its own there. */
static int find_keys(struct session *s, struct json *config, struct err *err)
{
    struct json *members, *machine;
    int rc = session_get(s, MACHINE_API "/members", &members, err);
    if (rc < 0)
        return rc;
    for (const struct json *m = json_first(json_get(members, "items")); m; m = m->next) {
        const char *path = session_path(s, MACHINE_API "/nodemachines/", object_name(m), "");
        if ((rc = session_get(s, path, &machine, err)) < 0 && rc != -E_NOT_FOUND)
            return rc;
        if (rc == 0 && str_ends(effective_keys(machine), STR("...")))
            return err_set(err, E_TOO_LARGE, "they are too long for the status of %s",
                           object_name(m));
        struct json *keys = rc < 0 ? NULL : release_keys_of_machine(s->arena, machine);
        if (json_count(keys)) {
            json_set_path(s->arena, config, "releases.keys", keys);
            break;
        }
    }
    return 0;
}

void release_keys_inherit(struct session *s, struct json *config)
{
    struct err why = {0};
    if (json_absent(json_path(config, "releases.keys")) && find_keys(s, config, &why) < 0)
        terminal_line(stderr,
                      "Warning: cannot read the cluster's release keys: %s. An appliance needs "
                      "releases.keys for upgrades: set it with --config.",
                      why.text);
}
