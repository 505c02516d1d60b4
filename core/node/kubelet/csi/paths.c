/* Upstream's directories and records. Drivers and backup tools compute these paths themselves. */
#include "kube/volume/attachment.h"
#include "lib/port/crypto.h"
#include "node/kubelet/csi/csi_int.h"

enum { DIGEST_TEXT = 2 * SHA256_BYTES + 1 };

static const char *digest_of(const char *first, const char *second, char ret_text[DIGEST_TEXT])
{
    struct sha256 h;
    uint8_t digest[SHA256_BYTES];
    sha256_init(&h);
    sha256_update(&h, first, strlen(first));
    sha256_update(&h, second, strlen(second));
    sha256_final(&h, digest);
    hex_encode(ret_text, digest, sizeof digest);
    return ret_text;
}

static const char *join(struct arena *a, const char *directory, const char *name)
{
    return directory && name ? arena_printf(a, "%s/%s", directory, name) : NULL;
}

const char *csi_path_absolute(struct arena *a, const struct csi *c, const char *path)
{
    return join(a, c->root, path);
}

const char *csi_path_volume_record(struct arena *a, const struct csi_volume *v)
{
    char digest[DIGEST_TEXT];
    if (v->block_name)
        return arena_printf(a, CSI_BLOCK_DIR "/%s/data", v->block_name);
    return arena_printf(a, CSI_PLUGIN_DIR "/%s/%s", v->driver, digest_of(v->handle, "", digest));
}

const char *csi_path_staging(struct arena *a, const struct csi_volume *v)
{
    return v->block_name ? join(a, CSI_BLOCK_DIR "/staging", v->block_name)
                         : join(a, csi_path_volume_record(a, v), "globalmount");
}

const char *csi_path_block_targets(struct arena *a, const struct csi_volume *v)
{
    return join(a, CSI_BLOCK_DIR "/publish", v->block_name);
}

const char *csi_path_mount_record(struct arena *a, const struct csi_mount *m)
{
    return arena_printf(a, "pods/%s/%s/" CSI_POD_DIR "/%s", m->pod_uid,
                        m->volume->block_name ? "volumeDevices" : "volumes", m->name);
}

const char *csi_path_target(struct arena *a, const struct csi_mount *m)
{
    return m->volume->block_name ? join(a, csi_path_block_targets(a, m->volume), m->pod_uid)
                                 : join(a, csi_path_mount_record(a, m), "mount");
}

const char *csi_inline_handle(struct arena *a, const char *pod_uid, const char *name)
{
    char digest[DIGEST_TEXT];
    return arena_printf(a, "csi-%s", digest_of(pod_uid, name, digest));
}

const char *csi_record(struct arena *a, const struct csi_volume *v, const struct csi_mount *m)
{
    const char *node = v->csi->node->o.node_name;
    struct json *record = json_new(a, JSON_OBJECT);
    json_set_cstr(a, record, "driverName", v->driver);
    json_set_cstr(a, record, "volumeHandle", v->handle);
    if (m || v->block_name) {
        json_set_cstr(a, record, "attachmentID",
                      attachment_name(a, str_of(v->driver), str_of(v->handle), str_of(node)));
        json_set_cstr(a, record, "nodeName", node);
        json_set_cstr(a, record, "specVolID", m ? m->name : v->block_name);
    }
    if (m)
        json_set_cstr(a, record, "volumeLifecycleMode", v->ephemeral ? "Ephemeral" : "Persistent");
    const char *text = node_json_text(a, record);
    return a->failed ? NULL : text;
}
