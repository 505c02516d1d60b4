/* See manifest.h. */
#include "lib/release/manifest.h"

#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"
#include "lib/port/signature.h"

#define KEY_END "-----END PUBLIC KEY-----"

enum { ARENA_BYTES = 64 * RELEASE_MANIFEST_MAX_BYTES, MISSING_BYTES = 256 };

int release_manifest_verify(struct str text, struct str signature, struct str keys, struct err *err)
{
    unsigned count = 0;
    for (ptrdiff_t at; (at = str_find(keys, STR(KEY_END))) >= 0; count++) {
        size_t n = (size_t)at + strlen(KEY_END);
        if (signature_verify(str_trim(str_make(keys.p, n)), text, signature))
            return 0;
        keys = str_make(keys.p + n, keys.n - n);
    }
    if (!count)
        return err_set(err, E_FORBIDDEN, "this node trusts no release key: " RELEASE_TRUST_REMEDY);
    return err_set(err, E_FORBIDDEN,
                   "its signature matches none of this node's trusted keys (%u): unless it was "
                   "altered, " RELEASE_TRUST_REMEDY,
                   count);
}

static int malformed(struct err *err, const char *member)
{
    return err_set(err, E_INVALID, RELEASE_MANIFEST_FILE ": %s is missing or malformed", member);
}

static int read_version(const struct json *root, const char *member, char *text, struct err *err)
{
    struct release_version version;
    if (release_version_parse(json_path_str(root, member), &version, NULL) < 0)
        return malformed(err, member);
    STR_MUST_COPY(text, VERSION_TEXT_BYTES, json_path_str(root, member));
    return 0;
}

static int read_word(const struct json *root, const char *member, const char *alphabet, char *text,
                     size_t size, struct err *err)
{
    struct str word = json_path_str(root, member);
    return word.n && str_copy(text, size, word) && strspn(text, alphabet) == word.n
               ? 0
               : malformed(err, member);
}

static int64_t positive(const struct json *object, const char *member)
{
    const struct json *j = json_get(object, member);
    return json_is(j, JSON_INT) && j->i64 > 0 ? j->i64 : 0;
}

static int check_size(const char *member, const struct release_file *file, uint64_t max_bytes,
                      struct err *err)
{
    if (file->size_bytes > max_bytes)
        return err_set(err, E_TOO_LARGE,
                       "its %s image is too large: it has %llu bytes, and the limit is %llu MiB",
                       member, (unsigned long long)file->size_bytes,
                       (unsigned long long)max_bytes >> 20);
    return 0;
}

static int read_file(const struct json *root, const char *member, uint64_t max_bytes,
                     struct release_file *file, struct err *err)
{
    const struct json *j = json_get(root, member);
    struct str digest = json_path_str(j, "sha256");
    file->size_bytes = (uint64_t)positive(j, "size");
    if (!file->size_bytes || digest.n != SHA256_HEX - 1 ||
        hex_decode(file->sha256, SHA256_BYTES, digest) < 0)
        return malformed(err, member);
    return check_size(member, file, max_bytes, err);
}

int release_manifest_parse(struct str text, struct release_manifest *ret_manifest, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct release_manifest m = {0};
    struct json *root;
    arena_init(&a, ARENA_BYTES);
    int rc = json_parse(&a, text, NULL, &root, NULL);
    if (rc < 0)
        return err_set(err, rc == -E_NOMEM ? E_NOMEM : E_INVALID, RELEASE_MANIFEST_FILE ": %s",
                       err_text(rc));
    if (!str_is(json_path_str(root, "kind"), "KeelsonRelease"))
        return malformed(err, "kind");
    if ((rc = read_version(root, "version", m.version, err)) < 0 ||
        (rc = read_version(root, "upgradesFrom", m.upgrades_from, err)) < 0 ||
        (rc = read_word(root, "architecture", "abcdefghijklmnopqrstuvwxyz0123456789_",
                        m.architecture, sizeof m.architecture, err)) < 0 ||
        (rc = read_file(root, "kernel", RELEASE_MAX_BYTES, &m.kernel, err)) < 0 ||
        (rc = read_file(root, "system", RELEASE_SYSTEM_MAX_BYTES, &m.system, err)) < 0 ||
        (rc = read_word(root, "system.name", "0123456789abcdef", m.system_name,
                        sizeof m.system_name, err)) < 0)
        return rc;
    const struct json *formats = json_get(root, "formats");
    m.reads_min = positive(formats, "readsMin");
    m.reads_max = positive(formats, "readsMax");
    m.writes = positive(formats, "writes");
    if (!m.reads_min || m.writes < m.reads_min || m.writes > m.reads_max)
        return malformed(err, "formats");
    *ret_manifest = m;
    return 0;
}

void release_manifest_write(const struct release_manifest *m, struct buf *out)
{
    char kernel[SHA256_HEX], system[SHA256_HEX];
    hex_encode(kernel, m->kernel.sha256, SHA256_BYTES);
    hex_encode(system, m->system.sha256, SHA256_BYTES);
    json_format(out,
                "{\"kind\":\"KeelsonRelease\",\"version\":\"%s\",\"architecture\":\"%s\","
                "\"upgradesFrom\":\"%s\","
                "\"formats\":{\"readsMin\":%lld,\"readsMax\":%lld,\"writes\":%lld},"
                "\"kernel\":{\"size\":%llu,\"sha256\":\"%s\"},"
                "\"system\":{\"size\":%llu,\"sha256\":\"%s\",\"name\":\"%s\"}}\n",
                m->version, m->architecture, m->upgrades_from, (long long)m->reads_min,
                (long long)m->reads_max, (long long)m->writes,
                (unsigned long long)m->kernel.size_bytes, kernel,
                (unsigned long long)m->system.size_bytes, system, m->system_name);
}

int release_manifest_check_size(const struct release_manifest *m, uint64_t kernel_max_bytes,
                                struct err *err)
{
    return check_size("kernel", &m->kernel, kernel_max_bytes, err);
}

int release_manifest_check_skew(const struct release_manifest *m, const char *running,
                                struct err *err)
{
    struct release_version own, target, oldest;
    int rc = release_version_parse(str_of(running), &own, err);
    if (rc < 0)
        return err_wrap(err, rc, "the running version %s", running);
    if ((rc = release_version_parse(str_of(m->version), &target, err)) < 0 ||
        (rc = release_version_parse(str_of(m->upgrades_from), &oldest, err)) < 0 ||
        (rc = release_version_check_skew(&own, &target, err)) < 0)
        return rc;
    if (!oldest.prerelease[0])
        own.prerelease[0] = 0; /* 0.2.0 stands for its pre-releases too */
    if (release_version_compare(&own, &oldest) < 0)
        return err_set(err, E_INVALID,
                       "it upgrades only from %s or later, and this node runs %s: upgrade to %s "
                       "first",
                       m->upgrades_from, running, m->upgrades_from);
    return 0;
}

int release_manifest_check(const struct release_manifest *m, const char *running,
                           int64_t stored_format, struct err *err)
{
    if (!cstr_eq(m->architecture, ARCH_NAME))
        return err_set(err, E_INVALID, "it is for the architecture %s, and this node is " ARCH_NAME,
                       m->architecture);
    int rc = release_manifest_check_size(m, RELEASE_KERNEL_MAX_BYTES, err);
    if (rc < 0 || (rc = release_manifest_check_skew(m, running, err)) < 0)
        return rc;
    if (stored_format < m->reads_min || stored_format > m->reads_max)
        return err_set(err, E_INVALID,
                       "it reads the stored formats %lld to %lld, and the cluster's data has "
                       "format %lld: choose a release that reads it",
                       (long long)m->reads_min, (long long)m->reads_max, (long long)stored_format);
    return 0;
}

static bool has_word(struct str words, struct str wanted)
{
    for (struct str word; str_split(&words, ' ', &word);)
        if (str_eq(word, wanted))
            return true;
    return false;
}

int release_manifest_check_modules(struct str text, struct str needed, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    char missing[MISSING_BYTES] = "";
    struct json *root;
    arena_init(&a, ARENA_BYTES);
    const int rc = json_parse(&a, text, NULL, &root, err);
    if (rc < 0)
        return err_wrap(err, rc, RELEASE_MANIFEST_FILE);
    const struct str modules = json_path_str(root, "modules");
    for (struct str name; modules.n && str_split(&needed, ' ', &name);)
        if (name.n && !has_word(modules, name) && !has_word(str_of(missing), name))
            str_shorten_append(missing, sizeof missing, " " STR_FMT, STR_ARG(name));
    if (!missing[0])
        return 0;
    return err_set(err, E_INVALID,
                   "it lacks kernel modules that this node uses:%s. Build it with them in MODULES, "
                   "or set allowModuleLoss (--allow-module-loss)",
                   missing);
}
