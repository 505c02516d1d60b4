/* See volume_job.h. */
#include "kube/volume/volume_job.h"

#include "lib/port/crypto.h"

enum { NAME_HASH_BYTES = 10 };

static const struct {
    const char *name, *prefix;
} types[VOLUME_JOB_TYPES] = {
    [VOLUME_JOB_BACKUP] = {"Backup", "backup"},    [VOLUME_JOB_VERIFY] = {"Verify", "verify"},
    [VOLUME_JOB_RESTORE] = {"Restore", "restore"}, [VOLUME_JOB_LIST] = {"List", "list"},
    [VOLUME_JOB_CHECK] = {"Check", "check"},
};

enum volume_job_type volume_job_type(const struct json *job)
{
    enum volume_job_type type = 0;
    while (type < VOLUME_JOB_TYPES && !str_is(json_path_str(job, "spec.type"), types[type].name))
        type++;
    return type;
}

/* Tenants choose the names of claims, so the hash must resist collisions. */
const char *volume_job_name(struct arena *a, enum volume_job_type type, struct str owner,
                            struct str subject)
{
    struct sha256 hash;
    uint8_t digest[SHA256_BYTES];
    char text[2 * NAME_HASH_BYTES + 1];
    sha256_init(&hash);
    sha256_update(&hash, owner.p, owner.n);
    sha256_update(&hash, " ", 1);
    sha256_update(&hash, subject.p, subject.n);
    sha256_final(&hash, digest);
    hex_encode(text, digest, NAME_HASH_BYTES);
    return arena_printf(a, "%s-%s", types[type].prefix, text);
}

bool volume_job_name_is_reserved(struct str name)
{
    uint8_t digest[NAME_HASH_BYTES];
    struct str prefix;
    return str_split(&name, '-', &prefix) && name.n == 2 * sizeof digest &&
           hex_decode(digest, sizeof digest, name) == 0;
}

struct str volume_job_claim(struct arena *a, const struct json *job)
{
    return str_of(arena_printf(a, "%s/%s", json_path_cstr(job, "spec.claim.namespace"),
                               json_path_cstr(job, "spec.claim.name")));
}

struct json *volume_job_new(struct arena *a, enum volume_job_type type, const char *name)
{
    struct json *job = json_new(a, JSON_OBJECT);
    json_set_cstr(a, job, "apiVersion", "machine.keelson.dev/v1alpha1");
    json_set_cstr(a, job, "kind", "VolumeJob");
    json_set_cstr(a, json_object_at(a, job, "metadata"), "name", name);
    json_set_cstr(a, json_object_at(a, job, "spec"), "type", types[type].name);
    return job;
}

bool volume_job_is_of_cluster(const struct json *job, struct str cluster)
{
    const struct str own = json_path_str(job, "spec.cluster");
    return own.n ? str_eq(own, cluster) : volume_job_type(job) == VOLUME_JOB_LIST;
}

bool volume_job_has_phase(const struct json *job, const char *phase)
{
    return volume_backup_has_phase(json_get(job, "status"), phase) &&
           json_path_i64(job, "status.observedGeneration", -1) ==
               json_path_i64(job, "metadata.generation", 0);
}
