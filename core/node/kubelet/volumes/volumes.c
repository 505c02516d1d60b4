/* See volumes.h. */
#include "node/kubelet/volumes/volume_copy.h"
#include "node/kubelet/volumes/volumes_int.h"

#include "lib/base/limits.h"
#include "lib/codec/quantity.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/allocation.h"
#include "node/kubelet/resources/limits.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/nfs.h"
#include "node/kubelet/volumes/sources.h"
#include "node/kubelet/volumes/volume_keys.h"

enum { RETRY_MS = 2 * 1000, EVENT_MS = 30 * 1000 };
enum { GATHER_FROM_INPUTS = 32, GATHER_MS_PER_INPUT = 2, GATHER_MAX_MS = 5000 };

int node_watch_open(struct node *n, struct node_watch *w, const char *path, const char *field_selector,
                    const struct cache_handlers *handlers)
{
    if (w->cache)
        return 0;
    int rc = cache_new(n->client, path, field_selector, NULL, &w->cache);
    if (rc == 0 && w != &n->volumes->certificate_requests) /* those need the API anyway */
        rc = offline_track(n->o.offline, w->cache);
    if (rc == 0)
        rc = cache_listen(w->cache, handlers, n, &w->listener);
    if (rc < 0)
        node_watch_close(w);
    return rc;
}

void node_watch_close(struct node_watch *w)
{
    if (w->listener)
        cache_unlisten(w->listener);
    if (w->cache)
        cache_free(w->cache);
    *w = (struct node_watch){0};
}

int volume_manager_new(struct volume_manager **ret_manager)
{
    struct volume_manager *m = mem_zalloc(sizeof *m);
    if (!m)
        return -E_NOMEM;
    *ret_manager = m;
    return 0;
}

void volume_manager_free(struct volume_manager *m)
{
    if (!m)
        return;
    if (m->token_listener)
        cache_unlisten(m->token_listener);
    nfs_dirs_free(m->nfs);
    node_watch_close(&m->trust_bundles);
    node_watch_close(&m->certificate_requests);
    mem_free(m);
}

/* ---- a pod's volumes ---- */

static size_t count_references(const struct json *containers)
{
    size_t count = 0;
    for (const struct json *c = json_first(containers); c; c = c->next) {
        count += json_count(json_get(c, "envFrom"));
        for (const struct json *v = json_first(json_get(c, "env")); v; v = v->next)
            count += json_get(v, "valueFrom") != NULL;
    }
    return count;
}

static void gathered(void *pod)
{
    pod_wake(pod);
}

int volumes_new(struct pod *p, const struct json *spec)
{
    const struct json *list = json_get(spec, "volumes");
    struct pod_volumes *all = p->volumes = mem_zalloc(sizeof *all + json_count(list) * sizeof *all->at);
    if (!all)
        return -E_NOMEM;
    loop_timer_init(&all->gather, gathered, p);
    all->inputs = count_references(json_get(spec, "initContainers")) +
                  count_references(json_get(spec, "containers")) +
                  json_count(json_get(spec, "imagePullSecrets"));
    for (const struct json *j = json_first(list); j; j = j->next) {
        struct volume *v = &all->at[all->count++];
        *v = (struct volume){.pod = p, .name = mem_strdup(json_path_cstr(j, "name"))};
        list_init(&v->tokens);
        list_init(&v->certificates);
        all->inputs += 1 + json_count(json_path(j, "projected.sources"));
        if (!v->name || (!map_has(&all->by_name, str_of(v->name)) &&
                         map_set(&all->by_name, str_of(v->name), v, NULL) < 0))
            return -E_NOMEM;
    }
    return 0;
}

void volumes_free(struct pod *p)
{
    if (!p->volumes)
        return;
    loop_timer_cancel(p->node->loop, &p->volumes->gather);
    map_done(&p->volumes->by_name, NULL);
    for (size_t i = 0; i < p->volumes->count; i++) {
        struct volume *v = &p->volumes->at[i];
        tokens_free(v);
        certificates_free(v);
        mem_free(v->name);
        mem_free(v->failure);
        mem_free(v->persistent);
        mem_free(v->path);
    }
    mem_free(p->volumes);
}

size_t volumes_count(const struct pod *p)
{
    return p->volumes->count;
}

struct volume_info volumes_at(const struct pod *p, size_t index)
{
    const struct volume *v = &p->volumes->at[index];
    return (struct volume_info){v->name, volume_is_ready(v), v->path, v->block, v->read_only, v->may_create, v->restrictions};
}

struct volume_info volumes_find(const struct pod *p, const char *name)
{
    const struct volume *v = map_get(&p->volumes->by_name, str_of(name));
    return v ? volumes_at(p, (size_t)(v - p->volumes->at)) : (struct volume_info){0};
}

/* What the kubelet keeps up to date is read-only, as upstream. */
bool volumes_is_read_only(const struct json *volume)
{
    return volumes_is_files(volume) || json_get(volume, "image");
}

/* ---- one volume ---- */

bool volume_is_ready(const struct volume *v)
{
    return v->state == VOLUME_READY || v->state == VOLUME_UPDATING;
}

bool volume_is_busy(const struct volume *v)
{
    return v->state == VOLUME_SETTING_UP || v->state == VOLUME_UPDATING;
}

static void set_ready(struct volume *v, bool ready)
{
    v->state = volume_is_busy(v) ? (ready ? VOLUME_UPDATING : VOLUME_SETTING_UP) : (ready ? VOLUME_READY : VOLUME_PENDING);
}

void volume_begin(struct volume *v)
{
    v->state = volume_is_ready(v) ? VOLUME_UPDATING : VOLUME_SETTING_UP;
    pod_ref(v->pod);
}

void volume_end(struct volume *v)
{
    v->state = volume_is_ready(v) ? VOLUME_READY : VOLUME_PENDING;
    pod_unref(v->pod);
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
    p->volumes->stale = true;
    if (r->rc == -E_PERM)
        volume_keys_missed(p->node->volume_keys);
    if (r->rc < 0) {
        volume_fail(v, r->message);
    } else {
        set_ready(v, true);
        if (v->unmarked)
            disks_made(p->node->disks, v->persistent);
        v->unmarked = false;
        v->applied = true;
        v->content_hash = v->applying_hash;
        node_text_set(&v->failure, NULL);
        volumes_changed(p);
    }
    volume_end(v);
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
        if (allocation_requests(p)->huge_bytes[k] && (str_is(medium, "HugePages") || str_eq_nocase(medium, str_of(memory_kinds[k].resource))))
            bytes = bytes ? 0 : memory_kinds[k].page_bytes;
    return bytes;
}

static int64_t tmpfs_bytes(struct step *s, int64_t size_limit)
{
    int64_t most = limits_allocatable(s->pod->node, STR("memory")), pods = qos_pod_limit(s->spec, "memory", false);
    most = pods > 0 && pods < most ? pods : most;
    return size_limit > 0 && size_limit < most ? size_limit : most;
}

static void set_empty_dir(struct step *s, struct volume *v, const struct json *entry)
{
    const struct json *source = json_get(entry, "emptyDir");
    struct runtime *rt = v->pod->node->runtime;
    struct str medium = json_path_str(source, "medium");
    struct runtime_volume volume = {.pod_uid = v->pod->uid, .name = v->name, .kind = RUNTIME_VOLUME_EMPTY_DIR,
                                    .shown_as = volume_shown_as(s->a, entry), .exists = volume_is_ready(v),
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
    volume_begin(v);
    rt->ops->volume_set(rt->self, &volume, volume_set_done, v);
}

static void check_host_path(struct step *s, struct volume *v, const struct json *source)
{
    struct runtime *rt = v->pod->node->runtime;
    struct err err = {0};
    if (volumes_check_path("hostPath", json_path_str(source, "path"), &err) < 0) {
        volume_fail(v, err.text);
        return;
    }
    volume_begin(v);
    /* A directory that has gone since the pod's start may be that of a missing disk. */
    rt->ops->host_path(rt->self, volumes_clean_path(s->a, json_path_cstr(source, "path")), json_path_cstr(source, "type"),
                       !volume_is_ready(v), volume_set_done, v);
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

/* A projected volume is updated whole or not at all, but its sources are polled one by one. So before a
 * change is written, all are fetched. A new token for the API needs no such requests. */
static bool awaits_other_sources(struct volume *v, const struct json *volume, bool asked)
{
    struct pod *p = v->pod;
    if (!v->applied || json_count(json_path(volume, "projected.sources")) < 2 || volume_is_api_access(volume))
        return false;
    if (!asked)
        sources_refresh_all(p);
    const int64_t wait_ms = sources_wait_ms(p);
    if (!wait_ms)
        return false;
    v->confirming = p->volumes->stale = true;
    pod_wake_after(p, wait_ms);
    return true;
}

static void report_outdated(struct volume *v, const char *why)
{
    const int64_t now = loop_now_ms(v->pod->node->loop);
    if (v->event_ms && now - v->event_ms < EVENT_MS)
        return;
    events_pod(v->pod, NULL, "Warning", "FailedMount", "Volume \"%s\" keeps its old files: %s", v->name, why);
    v->event_ms = now;
}

static void set_files(struct step *s, struct file_sources *from, struct volume *v,
                      const struct json *volume)
{
    struct runtime *rt = v->pod->node->runtime;
    struct file_list list = {0};
    struct err err = {0};
    const bool asked = v->confirming;
    v->confirming = false;
    int rc = files_collect(from, v, volume, &list, &err);
    if (rc == -E_AGAIN)
        return; /* woken when it is there */
    if (rc < 0) {
        if (!volume_is_ready(v))
            volume_fail(v, err.text);
        else if (rc == -E_NOT_FOUND || rc == -E_LIMIT)
            report_outdated(v, err.text);
        return; /* what is mounted stays as it was, as upstream does */
    }
    v->applying_hash = hash_of(&list);
    if (volume_is_ready(v) && (v->applying_hash == v->content_hash || awaits_other_sources(v, volume, asked)))
        return;
    struct runtime_volume files = {.pod_uid = v->pod->uid, .name = v->name,
                                   .kind = json_get(volume, "configMap") ? RUNTIME_VOLUME_FILES : RUNTIME_VOLUME_FILES_MEMORY,
                                   .shown_as = volume_shown_as(s->a, volume),
                                   .fs_group = fs_group(s->spec), .files = list.files, .file_count = list.count};
    volume_begin(v);
    rt->ops->volume_set(rt->self, &files, volume_set_done, v);
}

static void set_up(struct step *s, struct file_sources *from, struct volume *v,
                   const struct json *volume)
{
    const struct json *source;
    if (volume_is_busy(v) || (v->plugin && v->plugin->update && v->plugin->update(s, v)))
        return;
    if (volumes_is_files(volume)) {
        set_files(s, from, v, volume);
    } else if (json_get(volume, "emptyDir") && !(volume_is_ready(v) && v->applied)) {
        set_empty_dir(s, v, volume); /* also if it was found in use: release 0.1.0 did not show it */
    } else if ((source = json_get(volume, "hostPath")) && (!volume_is_ready(v) || s->pod->volumes->check_host_paths)) {
        check_host_path(s, v, source);
    } else if (volume_is_ready(v)) {
        return;
    } else if (volumes_is_claim(volume)) {
        claims_set_up(s, v, volume);
    } else if (volume_plugin_find(volume)) {
        volume_plugin_set_up(s, v, volume, NULL, NULL);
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
    struct pod_volumes *all = p->volumes;
    const int64_t delay_ms = (int64_t)all->inputs * GATHER_MS_PER_INPUT;
    all->stale = true;
    if (all->inputs < GATHER_FROM_INPUTS)
        pod_wake(p);
    else if (!loop_timer_armed(&all->gather))
        loop_timer_set(p->node->loop, &all->gather,
                       delay_ms < GATHER_MAX_MS ? delay_ms : GATHER_MAX_MS);
}

void volumes_recall(struct step *s)
{
    struct pod *p = s->pod;
    const struct json *j = json_first(json_get(s->spec, "volumes"));
    const bool any_running = pod_any_running(p);
    bool any_ran = false;
    for (size_t i = 0; i < p->container_count; i++)
        any_ran |= p->containers[i]->now.id[0] != 0;
    for (size_t i = 0; j && i < p->volumes->count && any_ran && sandbox_is_running(p); i++, j = j->next) {
        p->volumes->at[i].recalled = true;
        /* A claim's path is still to be looked up. Between two runs of a container, the sandbox may be a new one. */
        set_ready(&p->volumes->at[i], any_running && !volumes_has_path(j));
    }
}

void volumes_forget(struct pod *p)
{
    for (size_t i = 0; i < p->volumes->count; i++) {
        set_ready(&p->volumes->at[i], false);
        p->volumes->at[i].recalled = false;
    }
    p->volumes->stale = true;
}

bool volume_is_used(struct step *s, const char *name)
{
    static const char *const uses[][2] = {{"volumeMounts", "name"}, {"volumeDevices", "name"},
                                          {"env", "valueFrom.fileKeyRef.volumeName"}};
    struct pod_volumes *all = s->pod->volumes;
    struct volume *v;
    for (; all->containers_read < s->pod->container_count; all->containers_read++) {
        const struct json *container = step_container(s, s->pod->containers[all->containers_read]);
        for (size_t k = 0; k < sizeof uses / sizeof uses[0]; k++)
            for (const struct json *j = json_first(json_get(container, uses[k][0])); j; j = j->next)
                if ((v = map_get(&all->by_name, json_path_str(j, uses[k][1]))))
                    v->used = true;
    }
    return (v = map_get(&all->by_name, str_of(name))) && v->used;
}

bool volumes_work(struct step *s)
{
    struct pod *p = s->pod;
    bool ready = true;
    if (p->state == POD_RUNNING && !p->volumes->stale)
        return true;
    p->volumes->stale = false;
    struct file_sources from = file_sources_of(s);
    const struct json *j = json_first(json_get(s->spec, "volumes"));
    for (size_t i = 0; j && i < p->volumes->count; i++, j = j->next) {
        struct volume *v = &p->volumes->at[i];
        if (v->failure && !volume_is_used(s, v->name))
            continue; /* as upstream, it holds nothing up */
        set_up(s, &from, v, j);
        ready &= volume_is_ready(v);
    }
    references_done(&from.references);
    p->volumes->check_host_paths = false;
    return ready && !volume_copies_hold_back(p);
}

bool volumes_are_current(struct pod *p)
{
    if (p->volumes->stale) {
        pod_wake(p);
        return false;
    }
    for (size_t i = 0; i < p->volumes->count; i++) {
        const struct volume *v = &p->volumes->at[i];
        if (v->state == VOLUME_UPDATING && v->applying_hash != v->content_hash && !v->failure)
            return false;
    }
    return true;
}

void volumes_check_host_paths(struct pod *p)
{
    p->volumes->check_host_paths = true;
    volumes_changed(p);
}

bool volumes_any_failed(const struct pod *p)
{
    for (const struct volume *v = p->volumes->at; v < p->volumes->at + p->volumes->count; v++)
        if (v->failure && v->used && !volume_is_ready(v))
            return true;
    return false;
}

void volumes_set_paused(struct pod *p, bool paused)
{
    if (paused) {
        p->volumes->paused_until_ms = INT64_MAX;
    } else if (p->volumes->paused_until_ms == INT64_MAX) {
        p->volumes->paused_until_ms = loop_now_ms(p->node->loop);
        pod_wake(p);
    }
}

bool volumes_paused_since(const struct pod *p, int64_t since_ms)
{
    return p->volumes->paused_until_ms > since_ms;
}
