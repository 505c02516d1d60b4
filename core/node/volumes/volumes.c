/* See volumes.h. */
#include "node/volumes/volumes.h"

#include "base/limits.h"
#include "codec/quantity.h"
#include "node/resources/limits.h"
#include "node/status/events.h"
#include "node/volumes/disks.h"

enum { RETRY_MS = 2 * 1000, EVENT_MS = 30 * 1000 };

void volume_init(struct volume *v, struct pod *p, const char *name)
{
    *v = (struct volume){.pod = p, .name = mem_strdup(name)};
    list_init(&v->tokens);
    list_init(&v->certificates);
}

void volume_done(struct volume *v)
{
    tokens_free(v);
    certificates_free(v);
    mem_free(v->name);
    mem_free(v->failure);
    mem_free(v->persistent);
    mem_free(v->path);
}

void volume_fail(struct volume *v, const char *why)
{
    struct pod *p = v->pod;
    int64_t now = loop_now_ms(p->node->loop);
    if (!cstr_eq(v->failure, why) || now - v->event_ms >= EVENT_MS) {
        events_pod(p, NULL, "Warning", "FailedMount", "MountVolume.SetUp failed for volume \"%s\" : %s",
                   v->name, why);
        v->event_ms = now;
    }
    node_text_set(&v->failure, why);
    pod_wake_after(p, RETRY_MS);
}

void volume_set_done(void *ctx, const struct runtime_result *r)
{
    struct volume *v = ctx;
    struct pod *p = v->pod;
    v->applying = false;
    p->volumes_stale = true;
    if (r->rc < 0) {
        volume_fail(v, r->message);
    } else {
        v->ready = true;
        if (v->unmarked)
            disks_made(p->node->disks, v->persistent);
        v->unmarked = false;
        v->content_hash = v->applying_hash;
        node_text_set(&v->failure, NULL);
        pod_wake(p);
    }
    pod_unref(p);
}

static int64_t fs_group(const struct json *spec)
{
    return json_path_i64(spec, "securityContext.fsGroup", -1);
}

/* ---- the kinds ---- */

/* Of medium HugePages-<size>, or plain HugePages with the one size that the pod requests; else 0. */
static int64_t page_bytes(const struct pod *p, struct str medium)
{
    int64_t bytes = 0;
    for (size_t k = MEMORY_HUGE_2M; k < MEMORY_KINDS; k++)
        if (p->request_huge_bytes[k] && (str_is(medium, "HugePages") || str_eq_nocase(medium, str_of(memory_kinds[k].resource))))
            bytes = bytes ? 0 : memory_kinds[k].page_bytes;
    return bytes;
}

static int64_t tmpfs_bytes(struct step *s, int64_t size_limit)
{
    int64_t most = limits_allocatable(s->pod->node, STR("memory")), pods = qos_pod_limit(s->spec, "memory", false);
    most = pods > 0 && pods < most ? pods : most;
    return size_limit > 0 && size_limit < most ? size_limit : most;
}

static void set_empty_dir(struct step *s, struct volume *v, const struct json *source)
{
    struct runtime *rt = v->pod->node->runtime;
    struct str medium = json_path_str(source, "medium");
    struct runtime_volume volume = {.pod_uid = v->pod->uid, .name = v->name, .kind = RUNTIME_VOLUME_EMPTY_DIR,
                                    .fs_group = fs_group(s->spec)};
    if (str_is(medium, "Memory")) {
        volume.kind = RUNTIME_VOLUME_EMPTY_DIR_MEMORY;
        volume.size_limit_bytes = tmpfs_bytes(s, quantity_text_value(json_path_str(source, "sizeLimit")));
    } else if ((volume.size_limit_bytes = page_bytes(v->pod, medium))) {
        volume.kind = RUNTIME_VOLUME_HUGE_PAGES;
    } else if (medium.n) {
        volume_fail(v, "its medium is neither Memory nor one size of huge pages that the pod requests");
        return;
    }
    v->applying = true;
    pod_ref(v->pod);
    rt->ops->volume_set(rt->self, &volume, volume_set_done, v);
}

static void check_host_path(struct volume *v, const struct json *source)
{
    struct runtime *rt = v->pod->node->runtime;
    v->applying = true;
    pod_ref(v->pod);
    rt->ops->host_path(rt->self, json_path_cstr(source, "path"), json_path_cstr(source, "type"), volume_set_done, v);
}

static uint64_t hash_of(const struct file_list *list)
{
    uint64_t h = 1469598103934665603u;
    for (size_t i = 0; i < list->count; i++) {
        const struct runtime_file *f = &list->files[i];
        const uint64_t parts[] = {str_hash(str_of(f->path)), str_hash(f->content), f->mode, f->uid};
        for (size_t k = 0; k < 4; k++)
            h = (h ^ parts[k]) * 1099511628211u + i;
    }
    return h ? h : 1;
}

static void set_files(struct step *s, struct volume *v, const struct json *volume)
{
    struct runtime *rt = v->pod->node->runtime;
    struct file_list list = {0};
    struct err err = {0};
    int rc = files_collect(s, v, volume, &list, &err);
    if (rc == -E_AGAIN)
        return; /* woken when it is there */
    if (rc < 0) {
        if (!v->ready)
            volume_fail(v, err.text);
        return; /* what is mounted stays as it was, as upstream does */
    }
    v->applying_hash = hash_of(&list);
    if (v->ready && v->applying_hash == v->content_hash)
        return;
    struct runtime_volume files = {.pod_uid = v->pod->uid, .name = v->name,
                                   .kind = json_get(volume, "configMap") ? RUNTIME_VOLUME_FILES : RUNTIME_VOLUME_FILES_MEMORY,
                                   .fs_group = fs_group(s->spec), .files = list.files, .file_count = list.count};
    v->applying = true;
    pod_ref(v->pod);
    rt->ops->volume_set(rt->self, &files, volume_set_done, v);
}

static void set_up(struct step *s, struct volume *v, const struct json *volume)
{
    const struct json *source;
    if (v->applying)
        return;
    if (files_is_source(volume)) {
        set_files(s, v, volume);
    } else if (v->ready) {
        return;
    } else if (claims_is_source(volume)) {
        claims_set_up(s, v, volume);
    } else if ((source = json_get(volume, "emptyDir"))) {
        set_empty_dir(s, v, source);
    } else if ((source = json_get(volume, "hostPath"))) {
        check_host_path(v, source);
    } else if ((source = json_get(volume, "image"))) {
        image_volume_set_up(s, v, source);
    } else {
        const struct json *kind = json_first(volume);
        while (kind && cstr_eq(kind->key.p, "name"))
            kind = kind->next;
        char *why = arena_printf(s->a, "volumes of kind %s are not supported", kind ? kind->key.p : "(none)");
        volume_fail(v, why ? why : "not supported");
    }
}

void volumes_changed(struct pod *p)
{
    p->volumes_stale = true;
    pod_wake(p);
}

void volumes_recall(struct step *s)
{
    struct pod *p = s->pod;
    const struct json *j = json_first(json_get(s->spec, "volumes"));
    for (size_t i = 0; j && i < p->volume_count && pod_any_running(p) && p->sandbox; i++, j = j->next)
        p->volumes[i].ready = files_is_source(j) || json_get(j, "image");
}

void volumes_forget(struct pod *p)
{
    for (size_t i = 0; i < p->volume_count; i++)
        p->volumes[i].ready = false;
    p->volumes_stale = true;
}

static bool is_used(struct step *s, const char *name)
{
    static const char *const uses[][2] = {{"volumeMounts", "name"}, {"volumeDevices", "name"},
                                          {"env", "valueFrom.fileKeyRef.volumeName"}};
    for (size_t i = 0; i < s->pod->container_count; i++) {
        const struct json *container = container_spec(s->spec, s->pod->containers[i]);
        for (size_t k = 0; k < sizeof uses / sizeof uses[0]; k++)
            for (const struct json *j = json_first(json_get(container, uses[k][0])); j; j = j->next)
                if (str_is(json_path_str(j, uses[k][1]), name))
                    return true;
    }
    return false;
}

bool volumes_work(struct step *s)
{
    struct pod *p = s->pod;
    bool ready = true;
    if (p->state == POD_RUNNING && !p->volumes_stale)
        return true;
    p->volumes_stale = false;
    for (struct json *j = json_first(json_get(s->spec, "volumes")); j; j = j->next) {
        for (size_t i = 0; i < p->volume_count; i++) {
            struct volume *v = &p->volumes[i];
            if (!cstr_eq(v->name, json_path_cstr(j, "name")))
                continue;
            if (v->failure && !is_used(s, v->name))
                continue; /* as upstream, it holds nothing up */
            set_up(s, v, j);
            ready &= v->ready;
        }
    }
    return ready;
}
