/* What a pod's volumes must be (pkg/apis/core/validation). */
#include "controlplane/api/kinds/pods/pod_parts.h"
#include "controlplane/api/kinds/storage/volume_source.h"
#include "lib/codec/names.h"
#include "lib/codec/quantity.h"

static const char mode_text[] = "must be a number between 0 and 0777 (octal), both inclusive";

static void check_mode(struct field_errors *e, const struct field *f, const struct json *source,
                       const char *name)
{
    int64_t mode = json_i64(json_get(source, name), 0);
    if (mode < 0 || mode > 0777)
        field_invalid_int(e, FIELD(f, name), mode, mode_text);
}

/* A file below the volume whose name does not begin with "..". */
static void check_path(struct field_errors *e, const struct field *f, struct str path)
{
    if (!path.n)
        field_required(e, f, NULL);
    descending_path_validate(e, f, path);
    if (str_starts(path, STR("..")) && !str_starts(path, STR("../")))
        field_invalid_str(e, f, path, "must not start with '..'");
}

static void check_items(struct field_errors *e, const struct field *f, const struct json *items)
{
    int64_t i = 0;
    for (const struct json *m = json_first(items); m; m = m->next, i++) {
        const struct field *at = FIELD_AT(FIELD(f, "items"), i);
        if (!json_path_str(m, "key").n)
            field_required(e, FIELD(at, "key"), NULL);
        check_path(e, FIELD(at, "path"), json_path_str(m, "path"));
        check_mode(e, at, m, "mode");
    }
}

/* Paths of these have no index, as upstream's. */
static void check_downward(struct field_errors *e, const struct field *f, const struct json *items)
{
    for (const struct json *m = json_first(items); m; m = m->next) {
        const struct json *field = json_get(m, "fieldRef"),
                          *resource = json_get(m, "resourceFieldRef");
        check_path(e, FIELD(f, "path"), json_path_str(m, "path"));
        if (!json_absent(field)) {
            field_ref_validate(e, FIELD(f, "fieldRef"), field, true);
            if (!json_absent(resource))
                field_invalid_str(
                    e, f, STR("resource"),
                    "fieldRef and resourceFieldRef can not be specified simultaneously");
        } else if (!json_absent(resource)) {
            resource_ref_validate(e, FIELD(f, "resourceFieldRef"), resource, true);
        } else {
            field_required(e, f, "one of fieldRef and resourceFieldRef is required");
        }
        check_mode(e, f, m, "mode");
    }
}

/* ---- projected volumes ---- */

static void note_path(struct field_errors *e, const struct field *f, struct str path,
                      struct str shown, struct map *seen)
{
    if (path.n && map_has(seen, path))
        field_invalid_str(e, f, shown, "conflicting duplicate paths");
    else if (path.n && map_set(seen, path, (void *)path.p, NULL) < 0)
        field_forbidden(e, f, "out of memory");
}

static void note_paths(struct field_errors *e, const struct field *f, const struct json *source,
                       struct map *seen)
{
    for (const struct json *m = json_first(json_get(source, "items")); m; m = m->next) {
        struct str path = json_path_str(m, "path"), name = json_path_str(source, "name");
        note_path(e, f, path, name.n ? name : path, seen);
    }
}

static void check_token(struct field_errors *e, const struct field *f, const struct json *token)
{
    const struct json *seconds = json_get(token, "expirationSeconds");
    const struct field *at = FIELD(FIELD(f, "serviceAccountToken"), "expirationSeconds");
    if (json_i64(seconds, 3600) < 600)
        field_invalid(e, at, seconds, "may not specify a duration less than 10 minutes");
    if (json_i64(seconds, 3600) > INT64_C(1) << 32)
        field_invalid(e, at, seconds, "may not specify a duration larger than 2^32 seconds");
}

static void check_trust_bundle(struct field_errors *e, const struct field *f, const struct json *bundle)
{
    const struct json *name = json_get(bundle, "name"), *signer = json_get(bundle, "signerName"),
                      *selector = json_get(bundle, "labelSelector");
    if (name && signer) {
        field_invalid(e, f, bundle, "only one of name and signerName may be used");
    } else if (name) {
        struct str rest = json_str(name), last = rest;
        while (str_split(&rest, ':', &last)) /* the signer stands before the last colon */
            continue;
        if (!json_str(name).n)
            field_required(e, FIELD(f, "name"), "must be a valid object name");
        field_faults(e, FIELD(f, "name"), json_str(name), names_dns1123_subdomain(last));
        if (selector)
            field_invalid(e, FIELD(f, "labelSelector"), selector,
                          "labelSelector must be unset if name is specified");
    } else if (signer) {
        signer_validate(e, FIELD(f, "signerName"), json_str(signer));
        field_check_label_selector(e, FIELD(f, "labelSelector"), selector);
    } else {
        field_required(e, f, "either name or signerName must be specified");
    }
    check_path(e, FIELD(f, "path"), json_path_str(bundle, "path"));
}

static void check_certificate(struct field_errors *e, const struct field *volume, const struct field *f,
                              const struct json *source, struct map *seen)
{
    static const char *const key_types[] = {"RSA3072",   "RSA4096", "ECDSAP256", "ECDSAP384",
                                            "ECDSAP521", "ED25519", NULL};
    static const char *const files[] = {"credentialBundlePath", "keyPath", "certificateChainPath"};
    struct str signer = json_path_str(source, "signerName");
    const struct json *seconds = json_get(source, "maxExpirationSeconds");
    int64_t longest = pod_certificate_longest_s(signer);
    bool any = false;
    signer_validate(e, FIELD(f, "signerName"), signer);
    pod_certificate_annotations_validate(e, FIELD(f, "userAnnotations"), json_get(source, "userAnnotations"));
    field_check_enum(e, FIELD(f, "keyType"), json_get(source, "keyType"), key_types);
    if (seconds && json_i64(seconds, 0) < 3600)
        field_invalid(e, FIELD(f, "maxExpirationSeconds"), seconds, "if provided, maxExpirationSeconds must be >= 3600");
    if (json_i64(seconds, 0) > longest)
        field_invalid(e, FIELD(f, "maxExpirationSeconds"), seconds,
                      arena_printf(e->arena, "if provided, maxExpirationSeconds must be <= %lld", (long long)longest));
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        struct str path = json_path_str(source, files[i]);
        if (!path.n)
            continue;
        any = true;
        check_path(e, FIELD(f, files[i]), path);
        note_path(e, volume, path, path, seen);
    }
    if (!any)
        field_required(e, f, "specify at least one of credentialBundlePath, keyPath, and certificateChainPath");
}

static void check_projected(struct field_errors *e, const struct field *f,
                            const struct json *projected)
{
    static const char *const kinds[] = {"secret", "configMap", "downwardAPI"};
    struct map seen;
    int64_t i = 0;
    check_mode(e, f, projected, "defaultMode");
    map_init(&seen);
    for (const struct json *s = json_first(json_get(projected, "sources")); s; s = s->next, i++) {
        const struct field *at = FIELD_AT(FIELD(f, "sources"), i);
        const struct json *token = json_get(s, "serviceAccountToken");
        for (size_t k = 0; k < 3; k++) {
            const struct json *source = json_get(s, kinds[k]);
            const struct field *in = FIELD(at, kinds[k]);
            if (json_absent(source))
                continue;
            if (k < 2 && !json_path_str(source, "name").n)
                field_required(e, FIELD(in, "name"), NULL);
            if (k < 2)
                check_items(e, in, json_get(source, "items"));
            else
                check_downward(e, in, json_get(source, "items"));
            note_paths(e, f, source, &seen);
        }
        if (!json_absent(token)) {
            check_token(e, at, token);
            check_path(e, FIELD(f, "path"), json_path_str(token, "path"));
        }
        if (json_get(s, "clusterTrustBundle")) {
            struct str path = json_path_str(s, "clusterTrustBundle.path");
            check_trust_bundle(e, FIELD(at, "clusterTrustBundle"), json_get(s, "clusterTrustBundle"));
            note_path(e, f, path, path, &seen);
        }
        if (json_get(s, "podCertificate"))
            check_certificate(e, f, FIELD(at, "podCertificate"), json_get(s, "podCertificate"), &seen);
        if (json_count(s) > 1)
            field_forbidden(e, at, "may not specify more than 1 volume type per source");
    }
    map_done(&seen, NULL);
}

/* ---- sources ---- */

static void check_files(struct field_errors *e, const struct field *f, const struct json *source,
                        const char *name)
{
    if (!json_str(json_get(source, name)).n)
        field_required(e, FIELD(f, name), NULL);
    check_mode(e, f, source, "defaultMode");
    check_items(e, f, json_get(source, "items"));
}

static void check_empty_dir(struct field_errors *e, const struct field *f, const struct json *dir)
{
    const struct json *limit = json_get(dir, "sizeLimit");
    struct quantity q;
    if (!json_absent(limit) && quantity_parse(json_str(limit), &q, NULL) == 0 && q.nano < 0)
        field_forbidden(e, FIELD(f, "sizeLimit"),
                        "SizeLimit field must be a valid resource quantity");
}

static void check_csi(struct field_errors *e, const struct field *f, const struct json *csi)
{
    const struct json *secret = json_get(csi, "nodePublishSecretRef");
    struct str name = json_path_str(secret, "name");
    driver_name_validate(e, FIELD(f, "driver"), json_path_str(csi, "driver"));
    if (!json_absent(secret) && !name.n)
        field_required(e, FIELD(FIELD(f, "nodePublishSecretRef"), "name"), NULL);
    else if (!json_absent(secret))
        field_check_name(e, FIELD(f, "name"), name, names_dns1123_subdomain);
}

/* The claim that is made for the pod: of its metadata only labels and annotations are taken. */
static void check_ephemeral(struct field_errors *e, const struct field *f, const struct json *source)
{
    const struct json *template = json_get(source, "volumeClaimTemplate"),
                      *meta = json_get(template, "metadata");
    const struct field *at = FIELD(f, "volumeClaimTemplate"), *in = FIELD(at, "metadata");
    if (json_absent(template)) {
        field_required(e, at, NULL);
        return;
    }
    meta_validate_annotations(e, FIELD(in, "annotations"), json_get(meta, "annotations"));
    field_check_labels(e, FIELD(in, "labels"), json_get(meta, "labels"));
    for (const struct json *m = json_first(meta); m; m = m->next)
        if (!str_is(m->key, "annotations") && !str_is(m->key, "labels") && !json_absent(m))
            field_forbidden(e, FIELD(in, arena_strndup(e->arena, m->key.p, m->key.n)),
                            "cannot be set");
    claim_spec_validate(e, FIELD(at, "spec"), json_get(template, "spec"));
}

static void check_image(struct field_errors *e, const struct field *f, const struct json *image)
{
    static const char *const pulls[] = {"Always", "IfNotPresent", "Never", NULL};
    field_check_enum(e, FIELD(f, "pullPolicy"), json_get(image, "pullPolicy"), pulls);
}

static void check_source(struct field_errors *e, const struct field *f, const char *kind,
                         const struct json *source)
{
    if (pod_volume_source_validate(e, f, kind, source))
        return;
    if (cstr_eq(kind, "emptyDir"))
        check_empty_dir(e, f, source);
    else if (cstr_eq(kind, "secret"))
        check_files(e, f, source, "secretName");
    else if (cstr_eq(kind, "configMap"))
        check_files(e, f, source, "name");
    else if (cstr_eq(kind, "projected"))
        check_projected(e, f, source);
    else if (cstr_eq(kind, "gitRepo"))
        field_forbidden(e, f, "gitRepo volumes are not supported");
    else if (cstr_eq(kind, "persistentVolumeClaim") && !json_path_str(source, "claimName").n)
        field_required(e, FIELD(f, "claimName"), NULL);
    else if (cstr_eq(kind, "csi"))
        check_csi(e, f, source);
    else if (cstr_eq(kind, "ephemeral"))
        check_ephemeral(e, f, source);
    else if (cstr_eq(kind, "image"))
        check_image(e, f, source);
    if (cstr_eq(kind, "downwardAPI")) {
        check_mode(e, f, source, "defaultMode");
        check_downward(e, f, json_get(source, "items"));
    }
}

/* As upstream spells a second source. */
static const char *reported_name(const char *kind)
{
    return cstr_eq(kind, "cephfs") ? "cephFS" : cstr_eq(kind, "downwardAPI") ? "downwarAPI" : kind;
}

static void check_volume(struct field_errors *e, const struct field *f, const struct json *volume)
{
    static const struct str kinds[] = {
        STR("emptyDir"), STR("hostPath"), STR("gitRepo"), STR("gcePersistentDisk"),
        STR("awsElasticBlockStore"), STR("secret"), STR("nfs"), STR("iscsi"), STR("glusterfs"),
        STR("flocker"), STR("persistentVolumeClaim"), STR("rbd"), STR("cinder"), STR("cephfs"),
        STR("quobyte"), STR("downwardAPI"), STR("fc"), STR("flexVolume"), STR("configMap"),
        STR("azureFile"), STR("vsphereVolume"), STR("photonPersistentDisk"), STR("portworxVolume"),
        STR("azureDisk"), STR("storageos"), STR("projected"), STR("scaleIO"), STR("csi"),
        STR("ephemeral"), STR("image")};
    bool any = false;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        const struct json *source = json_get_str(volume, kinds[i]);
        const char *kind = kinds[i].p;
        if (json_absent(source))
            continue;
        if (any)
            field_forbidden(e, FIELD(f, reported_name(kind)),
                            "may not specify more than 1 volume type");
        else
            check_source(e, FIELD(f, kind), kind, source);
        any = true;
    }
    if (portal_too_long(volume, json_path_str(volume, "name")))
        field_invalid(e, FIELD(f, "name"), json_get(volume, "name"), portal_text);
    if (!any)
        field_required(e, f, "must specify a volume type");
}

void volumes_validate(struct field_errors *e, const struct field *f, const struct json *volumes,
                      struct map *ret_names)
{
    int64_t i = 0;
    for (const struct json *v = json_first(volumes); v; v = v->next, i++) {
        const struct field *at = FIELD_AT(f, i);
        struct str name = json_path_str(v, "name");
        unsigned before = e->count;
        check_volume(e, at, v);
        if (!name.n)
            field_required(e, FIELD(at, "name"), NULL);
        else
            field_check_name(e, FIELD(at, "name"), name, names_dns1123_label);
        if (name.n && map_has(ret_names, name))
            field_duplicate(e, FIELD(at, "name"), name);
        /* Nobody can mount one that is wrong. */
        if (e->count == before && map_set(ret_names, name, (void *)v, NULL) < 0)
            field_forbidden(e, at, "out of memory");
    }
}
