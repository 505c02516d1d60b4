/* See nfs_options.h. */
#include "node/kubelet/volumes/nfs_options.h"

#include <errno.h>

#include "lib/base/str_buffer.h"

enum { NFS_PORT = 2049, RPCBIND_PORT = 111, SHOWN_BYTES = 80 };

struct parser {
    struct nfs_options o;
    size_t length;
    struct str version, minor_version;
    uint64_t port;
    bool udp, rdma, uses_mountd, has_mount_host, has_mount_address;
};

const char *nfs_version_text(enum nfs_version version)
{
    static const char *const texts[] = {
        [NFS_4_2] = "4.2", [NFS_4_1] = "4.1", [NFS_4_0] = "4.0", [NFS_3] = "3"};
    return texts[version];
}

static bool is_one_of(struct str word, const char *const *words)
{
    while (*words && !str_is(word, *words))
        words++;
    return *words != NULL;
}

static int reject(struct err *err, const char *name, struct str value, const char *remedy)
{
    return err_set(err, E_INVALID, "mount option %s=%.*s is not supported: %s", name,
                   (int)(value.n < SHOWN_BYTES ? value.n : SHOWN_BYTES), value.p, remedy);
}

/* True if the kernel is not to get the option. */
static bool consume(struct parser *p, struct str key, struct str value)
{
    static const char *const ignored[] = {"",       "addr",    "bg",       "fg",   "retry",
                                          "nofail", "_netdev", "defaults", "auto", "noauto",
                                          "nouser", "comment", NULL};
    static const char *const versions[] = {"v2", "v3", "v4", "v4.0", "v4.1", "v4.2", NULL};
    if (str_is(key, "vers") || str_is(key, "nfsvers"))
        p->version = value;
    else if (is_one_of(key, versions))
        p->version = str_make(key.p + 1, key.n - 1);
    else if (str_is(key, "minorversion"))
        p->minor_version = value;
    else
        return is_one_of(key, ignored) || str_starts(key, STR("x-"));
    return true;
}

static void note_transport(struct parser *p, struct str name, bool names_family)
{
    p->udp = str_starts(name, STR("udp"));
    p->rdma = str_starts(name, STR("rdma"));
    p->o.family = !names_family ? 0 : str_ends(name, STR("6")) ? 6 : 4;
}

static int note(struct parser *p, struct str key, struct str value, struct err *err)
{
    static const char *const transports[] = {"tcp", "udp", "rdma", NULL};
    if (str_is(key, "port") && (str_to_u64(value, &p->port) < 0 || p->port > UINT16_MAX))
        return reject(err, "port", value, "use a number up to 65535");
    if (str_is(key, "proto"))
        note_transport(p, value, true);
    else if (is_one_of(key, transports))
        note_transport(p, key, false);
    else if (str_is(key, "lock") || str_is(key, "nolock"))
        p->o.locks = str_is(key, "lock") ? NFS_LOCKS_SERVER : NFS_LOCKS_LOCAL;
    else if (str_is(key, "local_lock") && str_is(value, "all"))
        p->o.locks = NFS_LOCKS_LOCAL;
    p->uses_mountd |= str_starts(key, STR("mount"));
    p->has_mount_host |= str_is(key, "mounthost");
    p->has_mount_address |= str_is(key, "mountaddr");
    return 0;
}

static int add(struct parser *p, struct str option, struct err *err)
{
    const char *equals = memchr(option.p, '=', option.n);
    const size_t key_length = equals ? (size_t)(equals - option.p) : option.n;
    const struct str key = str_make(option.p, key_length);
    const struct str value = equals ? str_make(equals + 1, option.n - key_length - 1) : STR("");
    if (memchr(option.p, 0, option.n))
        return err_set(err, E_INVALID, "a mount option contains a NUL byte");
    if (consume(p, key, value))
        return 0;
    if (str_is(option, "user") || str_is(option, "users"))
        option = STR("noexec,nosuid,nodev"); /* what they imply in mount(8) */
    if (option.n + 1 > NFS_OPTIONS_MAX_BYTES - p->length)
        return err_set(err, E_TOO_LARGE, "the mount options have more than %d bytes",
                       NFS_OPTIONS_MAX_BYTES);
    p->o.passed[p->length] = ',';
    memcpy(p->o.passed + p->length + 1, option.p, option.n);
    p->length += option.n + 1;
    return note(p, key, value, err);
}

static int choose_versions(struct parser *p, struct err *err)
{
    struct nfs_options *o = &p->o;
    const bool any = !p->version.n, any_minor = any || str_is(p->version, "4");
    if (any_minor && !p->minor_version.n) {
        o->first = any && (p->uses_mountd || p->udp) ? NFS_3 : NFS_4_1;
        o->last = any ? NFS_3 : NFS_4_0;
        return 0;
    }
    for (enum nfs_version v = NFS_4_1; v <= NFS_3; v++) {
        const char *text = nfs_version_text(v);
        if (any_minor ? v != NFS_3 && str_is(p->minor_version, text + 2)
                      : str_is(p->version, text)) {
            o->first = o->last = v;
            return 0;
        }
    }
    return any_minor ? reject(err, "minorversion", p->minor_version, "use 0, 1 or 2")
                     : reject(err, "vers", p->version, "use 3, 4, 4.0, 4.1 or 4.2");
}

int nfs_options_parse(const struct json *list, struct nfs_options *ret_options, struct err *err)
{
    struct parser p = {0};
    int rc = 0;
    for (const struct json *item = json_first(list); item && rc == 0; item = item->next)
        for (struct str rest = json_str(item), option; rc == 0 && str_split(&rest, ',', &option);)
            rc = option.n ? add(&p, str_trim(option), err) : 0;
    if (rc < 0 || (rc = choose_versions(&p, err)) < 0)
        return rc;
    if (p.has_mount_host && !p.has_mount_address)
        return err_set(err, E_INVALID, "mount option mounthost is not resolved: add mountaddr=IP");
    p.o.probe_port = p.port && !p.udp && !p.rdma ? (uint16_t)p.port
                     : p.o.first == NFS_3        ? RPCBIND_PORT
                                                 : NFS_PORT;
    *ret_options = p.o;
    return 0;
}

void nfs_options_format(const struct nfs_options *o, enum nfs_version version,
                        const struct net_addr *server, bool no_lock,
                        char ret_text[NFS_KERNEL_OPTIONS_BYTES])
{
    char address[NET_ADDR_TEXT];
    STR_MUST_FORMAT(ret_text, NFS_KERNEL_OPTIONS_BYTES, "vers=%s,addr=%s%s%s",
                    nfs_version_text(version), net_addr_format(server, false, address), o->passed,
                    no_lock ? ",nolock" : "");
}

/* Servers reject a minor version in several ways. An export that version 4 does not find may be
 * outside its pseudo file system, and exist for version 3. */
bool nfs_version_next(const struct nfs_options *o, int error, enum nfs_version *version)
{
    if (*version == o->last)
        return false;
    if (error == EPROTONOSUPPORT || error == EINVAL || error == EACCES)
        ++*version;
    else if ((error == ENOENT || error == EPERM) && o->last == NFS_3)
        *version = NFS_3;
    else
        return false;
    return true;
}
