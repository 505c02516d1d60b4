/* `keelson config new`: made on the workstation, so that the administrator has the credentials
 * before the node has ever run. keelson.yaml becomes a file, or part of a disk image. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cmd/cli/args.h"
#include "cmd/cli/commands.h"
#include "cmd/cli/config_file.h"
#include "cmd/cli/config_image.h"
#include "cmd/cli/input.h"
#include "cmd/cli/release_key.h"
#include "controlplane/keys/passphrase.h"
#include "controlplane/keys/pki.h"
#include "controlplane/store/backup/backup.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/passphrase_text.h"
#include "lib/codec/yaml/yaml.h"
#include "lib/port/file.h"
#include "lib/port/workstation.h"
#include "machine/config/config.h"

/* What the owner keeps beside admin.kubeconfig. */
struct owner_keys {
    struct release_key release;
    char passphrase[CONFIG_PASSPHRASE];
};

/* An existing file is never replaced: a node may depend on it. */
static int set_up_passphrase(const char *out, char ret_text[CONFIG_PASSPHRASE], struct err *err)
{
    char path[PATH_MAX], line[CONFIG_PASSPHRASE + 1];
    CLEANUP_ARENA struct arena a = {0};
    struct str text = {0};
    arena_init(&a, CONFIG_FILE_ARENA_BYTES);
    if (!str_format(path, sizeof path, "%s/" PASSPHRASE_FILE, out))
        return err_set(err, E_LIMIT, "the path of the output directory is too long");
    if (!file_exists(FILE_HERE, path)) {
        passphrase_generate(ret_text, PASSPHRASE_RECOVERY_GROUPS);
        STR_MUST_FORMAT(line, sizeof line, "%s\n", ret_text);
        return workstation_create(path, str_of(line), err);
    }
    const int rc = input_read_passphrase(&a, path, &text, err);
    if (rc < 0)
        return rc;
    text = passphrase_trim(text);
    if (text.n < BACKUP_PASSPHRASE_LEAST || !str_copy(ret_text, CONFIG_PASSPHRASE, text))
        return err_set(err, E_INVALID, "%s: expected a passphrase of 12 to 255 bytes", path);
    return 0;
}

/* In quotes only if YAML would not read it as this text: `no`, `42`, `[::1]:6443`. */
static void put_setting(struct buf *yaml, const char *key, const char *value)
{
    CLEANUP_ARENA struct arena a;
    struct json *plain;
    arena_init(&a, 1 << 20);
    if (!value)
        return;
    bool same = yaml_parse(&a, str_of(value), NULL, &plain, NULL, NULL) == 0 &&
                str_is(json_str(plain), value);
    buf_printf(yaml, same ? "%s: %s\n" : "%s: \"%s\"\n", key, value);
}

static void put_block(struct buf *out, const char *indent, const char *lead, struct str pem)
{
    struct str line;
    buf_printf(out, "%s%s |\n", indent, lead);
    while (str_split(&pem, '\n', &line))
        if (line.n)
            buf_printf(out, "%s  " STR_FMT "\n", indent, STR_ARG(line));
}

/* Under a merge key, so that a section that a script appends is not a duplicate. */
static void put_release_key(struct buf *yaml, struct str pem)
{
    buf_puts(yaml, "<<: # defaults: a top-level section of the same name replaces them\n"
                   "  releases:\n"
                   "    keys:\n");
    put_block(yaml, "    ", "-", pem);
}

static int make(const struct args *a, const struct owner_keys *keys, int dir_fd, struct err *err)
{
    const char *node_name = a->flags[FLAG_NAME], *endpoint = a->flags[FLAG_ENDPOINT],
               *image = a->flags[FLAG_IMAGE];
    CLEANUP_BUF struct buf yaml, kubeconfig;
    char server[START_ENDPOINT + 16];
    const char *name = node_name ? node_name : "keelson"; /* of the cluster */
    struct pki_ca ca = {0};
    int64_t now_s = (int64_t)time(NULL);
    buf_init(&yaml, CONFIG_FILE_MOST);
    buf_init(&kubeconfig, CONFIG_FILE_MOST);
    int rc = pki_ca_make(name, now_s, &ca, err);
    if (rc < 0)
        return rc;
    buf_puts(&yaml, "# For the boot partition of a Keelson node. Contains the cluster's CA key: "
                    "keep it secret.\n");
    put_setting(&yaml, "name", node_name);
    put_setting(&yaml, "endpoint", endpoint);
    buf_puts(&yaml, "ca:\n");
    put_block(&yaml, "  ", "cert:", buf_str(&ca.cert_pem));
    put_block(&yaml, "  ", "key:", buf_str(&ca.key_pem));
    buf_puts(&yaml, "encryption:\n  recovery_passphrase: ");
    json_write(&yaml, &(struct json){.type = JSON_STRING, .string = str_of(keys->passphrase)});
    buf_putc(&yaml, '\n');
    if (buf_len(&keys->release.public_pem))
        put_release_key(&yaml, buf_str(&keys->release.public_pem));
    if (!str_format(server, sizeof server, "https://%s", endpoint ? endpoint : "127.0.0.1:6443"))
        rc = err_set(err, E_LIMIT, "the endpoint is too long");
    else
        rc = pki_admin_kubeconfig(&ca, name, server, now_s, &kubeconfig, err);
    /* What the node will read must be right here and now. The name has been checked. */
    if (rc == 0 && (rc = config_file_check("keelson.yaml", buf_str(&yaml), err)) < 0 && endpoint)
        rc = err_wrap(err, rc, "--endpoint %s", endpoint);
    if (rc < 0 && rc != -E_NOMEM && endpoint)
        rc = args_point_to_help(a->command, rc, err);
    if (rc == 0)
        rc = image ? config_image_put(image, buf_str(&yaml), err)
                   : file_write_atomic(dir_fd, "keelson.yaml", buf_str(&yaml), 0600, err);
    if (rc == 0)
        rc = file_write_atomic(dir_fd, "admin.kubeconfig", buf_str(&kubeconfig), 0600, err);
    pki_ca_done(&ca);
    return rc;
}

static int save(const char *path, struct str text, struct err *err)
{
    char copy[PATH_MAX];
    const int rc = text.n ? config_file_save(path, text, copy, err) : 0;
    if (rc == 0 && text.n)
        printf("The former configuration in %s is saved as %s: keep it secret.\n", path, copy);
    return rc;
}

static int save_file(const char *out, const char *name, struct err *err)
{
    CLEANUP_ARENA struct arena a = {0};
    char path[PATH_MAX];
    struct str text = {0};
    arena_init(&a, CONFIG_FILE_ARENA_BYTES);
    if (!str_format(path, sizeof path, "%s/%s", out, name))
        return err_set(err, E_LIMIT, "the path of the output directory is too long");
    const int rc =
        file_exists(FILE_HERE, path) ? input_read(&a, path, CONFIG_FILE_MOST, &text, err) : 0;
    return rc < 0 ? rc : save(path, text, err);
}

/* What is replaced may be the only copy of a running cluster's CA and credentials. */
static int save_former(const char *out, const char *image, struct err *err)
{
    CLEANUP_BUF struct buf former = {0};
    buf_init(&former, CONFIG_FILE_MOST);
    int rc = image ? config_image_get(image, &former, err) : save_file(out, "keelson.yaml", err);
    if (rc == 0 && image)
        rc = save(image, buf_str(&former), err);
    return rc < 0 ? rc : save_file(out, "admin.kubeconfig", err);
}

/* Its mode is not changed, because a hypervisor or a web server may have to read it. */
static void warn_if_public(const char *image)
{
    struct stat st;
    int fd;
    if (file_open_nonblocking(FILE_HERE, image, &fd, NULL) < 0)
        return;
    if (fstat(fd, &st) == 0 && (st.st_mode & S_IROTH))
        printf("Warning: other users can read %s. Restrict it with chmod 600.\n", image);
    close(fd);
}

static void tell(const char *out, const char *image, const struct release_key *key)
{
    if (image)
        printf("%s is ready to flash. Keep it secret: its keelson.yaml contains the cluster's CA "
               "key\n",
               image);
    else
        printf(
            "%s/keelson.yaml      for the node's boot partition; contains the cluster's CA key\n",
            out);
    if (key->path[0])
        printf("%s   %s\n", key->path,
               key->created ? "signs your upgrades; new: keep it secret, and back it up"
                            : "the existing release key, which the node trusts");
    printf("%s/" PASSPHRASE_FILE "   unlocks the node if its TPM is cleared or its disk is moved: "
           "keep it secret, and back it up\n",
           out);
    printf("%s/admin.kubeconfig  for kubectl\n"
           "On first boot the node copies the CA to its state partition. To erase the secrets\n"
           "from its boot partition afterwards, set boot_partition.remove_secrets. Keep your own\n"
           "copy of the CA key safe, or destroy it.\n",
           out);
}

int config_new_main(const struct args *a)
{
    const char *name = a->flags[FLAG_NAME], *endpoint = a->flags[FLAG_ENDPOINT],
               *out = a->flags[FLAG_OUT];
    const char *image = a->flags[FLAG_IMAGE], *key_file = a->flags[FLAG_RELEASE_KEY];
    struct err err = {0};
    struct owner_keys keys = {0};
    int dir_fd;
    if (!image && (!name || !out))
        return args_error(a, "config new requires --name NAME and --out DIR, or --image IMAGE");
    if (name && !config_node_name_ok(str_of(name)))
        return args_error(a, "--name '%s': expected " CONFIG_NODE_NAME_EXPECTED, name);
    if (!out && file_exists(FILE_HERE, "admin.kubeconfig"))
        return args_error(
            a, "admin.kubeconfig already exists here and may belong to a cluster: choose another "
               "directory with --out DIR");
    out = out ? out : ".";
    int rc = file_make_dir(FILE_HERE, out, 0700, (uid_t)-1, &dir_fd, &err);
    if (rc == 0) {
        if ((rc = release_key_set_up(&keys.release, key_file, out, &err)) == 0 &&
            (rc = set_up_passphrase(out, keys.passphrase, &err)) == 0 &&
            (rc = save_former(out, image, &err)) == 0)
            rc = make(a, &keys, dir_fd, &err);
        buf_done(&keys.release.public_pem);
        close(dir_fd);
    }
    if (rc < 0) {
        fprintf(stderr, "keelson: %s\n", err.text);
        return 1;
    }
    tell(out, image, &keys.release);
    if (image)
        warn_if_public(image);
    if (image && str_ends(str_of(image), STR(".iso")))
        printf("An ISO also needs install.disk: add it with keelson config put --image.\n");
    if (!endpoint)
        printf("The kubeconfig points to 127.0.0.1:6443, because no --endpoint was given.\n");
    return 0;
}
