/* The API objects of fake_csi.h, and its attach/detach controller. */
#include <stdio.h>
#include <stdlib.h>

#include "fake_csi.h"
#include "kube/volume/attachment.h"

#define SECRET_REF "{\"name\":\"login\",\"namespace\":\"default\"}"

enum { CONTROLLER_MS = 100, ARENA_BYTES = 1 << 26 };

static struct fake_csi *const f = &fake_csi;

static void put(const char *resource, const char *ns, const char *name, const char *members)
{
    char json[4096];
    snprintf(json, sizeof json,
             "{\"metadata\":{\"name\":\"%s\",\"namespace\":\"%s\",\"uid\":\"uid-%s\"},%s}", name,
             ns, name, members);
    api_put(f->world, resource, ns, name, json);
}

void fake_csi_put_driver(const char *spec)
{
    char members[1024], secret[64];
    base64_encode(secret, FAKE_CSI_SECRET, strlen(FAKE_CSI_SECRET));
    snprintf(members, sizeof members, "\"data\":{\"password\":\"%s\"}", secret);
    put("secrets", "default", "login", members);
    snprintf(members, sizeof members,
             "\"spec\":{\"attachRequired\":%s,\"volumeLifecycleModes\":[\"Persistent\","
             "\"Ephemeral\"]%s}",
             f->attaches ? "true" : "false", spec);
    put("csidrivers", "", FAKE_CSI_DRIVER, members);
}

void fake_csi_put_volume(unsigned index, bool block, const char *access_mode)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, ARENA_BYTES);
    f->volumes[index] = (struct fake_csi_volume){.exists = true, .block = block};
    put("persistentvolumes", "", arena_printf(&a, "pv-%u", index),
        arena_printf(&a,
                     "\"spec\":{\"capacity\":{\"storage\":\"1Gi\"},\"accessModes\":[\"%s\"],"
                     "\"volumeMode\":\"%s\",\"claimRef\":{\"uid\":\"uid-claim-%u\"},"
                     "\"csi\":{\"driver\":\"" FAKE_CSI_DRIVER "\",\"volumeHandle\":\"vol-%u\","
                     "\"fsType\":\"ext4\",\"nodeStageSecretRef\":" SECRET_REF
                     ",\"nodePublishSecretRef\":" SECRET_REF "}}",
                     access_mode, block ? "Block" : "Filesystem", index, index));
    put("persistentvolumeclaims", "default", arena_printf(&a, "claim-%u", index),
        arena_printf(&a,
                     "\"spec\":{\"volumeName\":\"pv-%u\",\"accessModes\":[\"%s\"],"
                     "\"resources\":{\"requests\":{\"storage\":\"1Gi\"}}},"
                     "\"status\":{\"phase\":\"Bound\",\"capacity\":{\"storage\":\"1Gi\"}}",
                     index, access_mode));
}

void fake_csi_put_pod(const char *name, int volume, const char *spec)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, ARENA_BYTES);
    const char *source =
        volume < 0
            ? "\"csi\":{\"driver\":\"" FAKE_CSI_DRIVER
              "\",\"nodePublishSecretRef\":{\"name\":\"login\"}}"
            : arena_printf(&a, "\"persistentVolumeClaim\":{\"claimName\":\"claim-%d\"}", volume);
    const char *use = volume >= 0 && f->volumes[volume].block
                          ? "\"volumeDevices\":[{\"name\":\"v\",\"devicePath\":\"/dev/v\"}]"
                          : "\"volumeMounts\":[{\"name\":\"v\",\"mountPath\":\"/v\"}]";
    api_put_pod(f->world, name,
                arena_printf(&a,
                             "\"containers\":[{\"name\":\"%s\",\"image\":\"i:1\",%s}],"
                             "\"volumes\":[{\"name\":\"v\",%s}]%s",
                             name, use, source, spec));
}

bool fake_csi_is_published(const char *pod, int volume)
{
    char path[256];
    if (volume < 0)
        snprintf(path, sizeof path, "pods/uid-%s/volumes/kubernetes.io~csi/v/mount", pod);
    else if (f->volumes[volume].block)
        snprintf(path, sizeof path, "plugins/kubernetes.io/csi/volumeDevices/publish/pv-%d/uid-%s",
                 volume, pod);
    else
        snprintf(path, sizeof path, "pods/uid-%s/volumes/kubernetes.io~csi/pv-%d/mount", pod,
                 volume);
    return map_has(&f->mounted, str_of(path));
}

/* ---- the controller ---- */

static void find_wanted(bool wanted[FAKE_CSI_VOLUMES])
{
    struct fake_object *o;
    LIST_EACH (o, &f->world->api.objects, link) {
        const char *claim = cstr_eq(o->resource, "pods") ? strstr(o->json, "\"claim-") : NULL;
        if (claim)
            wanted[strtoul(claim + strlen("\"claim-"), NULL, 10)] = true;
    }
}

static void attach(struct arena *a, const char *name, struct fake_csi_volume *v)
{
    const char *status =
        f->attach_error
            ? arena_printf(a, "\"attachError\":{\"message\":\"no slot\",\"errorCode\":%d}",
                           f->attach_error)
            : arena_printf(a, "\"attached\":true,\"attachmentMetadata\":{\"attachment\":\"%u\"}",
                           ++v->attachments);
    v->attached = !f->attach_error;
    api_put(f->world, "volumeattachments", "", name,
            arena_printf(a, "{\"metadata\":{\"name\":\"%s\",\"uid\":\"%u\"},\"status\":{%s}}", name,
                         v->attachments, status));
}

static void detach(const char *name, const char *handle, struct fake_csi_volume *v)
{
    struct map_iter it;
    void *value;
    bool in_use = v->staged;
    for (map_iter_init(&f->mounted, &it); map_iter_next(&f->mounted, &it, NULL, &value);)
        in_use |= cstr_eq(value, handle);
    if (in_use)
        fake_csi_fail("%s is staged or published, but not in volumesInUse", handle);
    v->attached = false;
    api_remove(f->world, "volumeattachments", "", name);
}

/* Returns whether anything has changed. */
static bool reconcile(struct arena *a, struct json *node)
{
    bool wanted[FAKE_CSI_VOLUMES] = {0}, changed = false;
    struct json *list = json_set_path(a, node, "status.volumesAttached", json_new(a, JSON_ARRAY));
    find_wanted(wanted);
    for (unsigned i = 0; i < FAKE_CSI_VOLUMES && f->volumes[i].exists; i++) {
        struct fake_csi_volume *v = &f->volumes[i];
        struct str handle = str_of(arena_printf(a, "vol-%u", i));
        const char *key = attachment_volume_name(a, STR(FAKE_CSI_DRIVER), handle);
        const char *name = attachment_name(a, STR(FAKE_CSI_DRIVER), handle, STR("n1"));
        bool before = v->attached;
        if (wanted[i] && !v->attached)
            attach(a, name, v);
        else if (!wanted[i] && v->attached && !attachment_node_uses(node, str_of(key)))
            detach(name, handle.p, v);
        changed |= v->attached != before;
        if (!v->attached)
            continue;
        struct json *entry = json_append(a, list, json_new(a, JSON_OBJECT));
        json_set_cstr(a, entry, "name", key);
        json_set_cstr(a, entry, "devicePath", "");
    }
    return changed;
}

void fake_csi_controller_sync(void *unused)
{
    struct world *w = f->world;
    struct arena a CLEANUP_ARENA;
    struct json *node;
    (void)unused;
    arena_init(&a, ARENA_BYTES);
    loop_timer_set(w->clock.loop, &f->controller, CONTROLLER_MS);
    if (!f->attaches || w->api.revision == f->controller_revision || !api_get(w, "nodes", "", "n1"))
        return;
    if (json_parse(&a, str_of(api_get(w, "nodes", "", "n1")), NULL, &node, NULL) < 0)
        abort();
    if (reconcile(&a, node))
        api_put(w, "nodes", "", "n1", node_json_text(&a, node));
    f->controller_revision = w->api.revision;
}
