/* Defaults of a pod's spec (pkg/apis/core/v1/defaults.go), also in the templates of workloads. */
#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/kinds/storage/volume_source.h"
#include "lib/codec/json_index.h"

void probe_default(struct arena *a, struct json *probe)
{
    struct json *http = json_get(probe, "httpGet"), *grpc = json_get(probe, "grpc");
    if (!json_is(probe, JSON_OBJECT))
        return;
    set_missing_i64(a, probe, "timeoutSeconds", 1);
    set_missing_i64(a, probe, "periodSeconds", 10);
    set_missing_i64(a, probe, "successThreshold", 1);
    set_missing_i64(a, probe, "failureThreshold", 3);
    if (http) {
        set_missing(a, http, "path", "/");
        set_missing(a, http, "scheme", "HTTP");
    }
    if (grpc)
        set_missing(a, grpc, "service", "");
}

static void hook_default(struct arena *a, const struct json *hook)
{
    struct json *http = json_get(hook, "httpGet");
    if (http) {
        set_missing(a, http, "path", "/");
        set_missing(a, http, "scheme", "HTTP");
    }
}

/* What is limited and not requested is requested at its limit. */
static void resources_default(struct arena *a, struct json *resources)
{
    const struct json *limits = json_get(resources, "limits");
    if (json_count(limits))
        json_add_missing(a, json_object_at(a, resources, "requests"), limits);
}

void container_default(struct arena *a, struct json *c)
{
    static const char *const probes[] = {"livenessProbe", "readinessProbe", "startupProbe"};
    struct str image = json_path_str(c, "image");
    if (!json_is(c, JSON_OBJECT))
        return;
    set_missing(a, c, "imagePullPolicy", image_is_latest(image) ? "Always" : "IfNotPresent");
    set_missing(a, c, "terminationMessagePath", "/dev/termination-log");
    set_missing(a, c, "terminationMessagePolicy", "File");
    for (struct json *e = json_first(json_get(c, "env")); e; e = e->next) {
        struct json *ref = json_get(json_get(e, "valueFrom"), "fieldRef");
        if (ref)
            set_missing(a, ref, "apiVersion", "v1");
    }
    for (struct json *p = json_first(json_get(c, "ports")); p; p = p->next)
        set_missing(a, p, "protocol", "TCP");
    for (size_t i = 0; i < 3; i++)
        probe_default(a, json_get(c, probes[i]));
    hook_default(a, json_path(c, "lifecycle.postStart"));
    hook_default(a, json_path(c, "lifecycle.preStop"));
    json_object_at(a, c, "resources");
}

static void downward_default(struct arena *a, struct json *items)
{
    for (struct json *i = json_first(items); i; i = i->next) {
        struct json *ref = json_get(i, "fieldRef");
        if (ref)
            set_missing(a, ref, "apiVersion", "v1");
    }
}

static void projected_default(struct arena *a, struct json *projected)
{
    set_missing_i64(a, projected, "defaultMode", 0644);
    for (struct json *s = json_first(json_get(projected, "sources")); s; s = s->next) {
        struct json *token = json_get(s, "serviceAccountToken");
        if (token)
            set_missing_i64(a, token, "expirationSeconds", 3600);
        downward_default(a, json_path(s, "downwardAPI.items"));
    }
}

void volumes_default(struct arena *a, struct json *volumes)
{
    static const char *const files[] = {"configMap", "secret", "downwardAPI"};
    for (struct json *v = json_first(volumes); v; v = v->next) {
        /* A volume of no kind is an empty directory. */
        if (json_count(v) == 1 && json_get(v, "name"))
            json_set(a, v, "emptyDir", json_new(a, JSON_OBJECT));
        for (size_t i = 0; i < 3; i++) {
            struct json *source = json_get(v, files[i]);
            if (source)
                set_missing_i64(a, source, "defaultMode", 0644);
        }
        downward_default(a, json_path(v, "downwardAPI.items"));
        if (json_get(v, "projected"))
            projected_default(a, json_get(v, "projected"));
        volume_source_default(a, v);
        if (json_path(v, "ephemeral.volumeClaimTemplate.spec"))
            set_missing(a, json_path(v, "ephemeral.volumeClaimTemplate.spec"), "volumeMode",
                        "Filesystem");
        if (json_get(v, "image"))
            set_missing(a, json_get(v, "image"), "pullPolicy",
                        image_is_latest(json_path_str(v, "image.reference")) ? "Always"
                                                                           : "IfNotPresent");
    }
}

/* serviceAccount is a deprecated alias that follows serviceAccountName. Earlier versions stored a stale
 * one: it stays while neither changes, so that no update fails or starts a rollout, but is never used. */
static void account_default(struct arena *a, struct json *spec, const struct json *old)
{
    struct str name = json_path_str(spec, "serviceAccountName"), alias = json_path_str(spec, "serviceAccount");
    struct str old_name = json_path_str(old, "serviceAccountName");
    bool kept = alias.n && old_name.n && str_eq(alias, json_path_str(old, "serviceAccount"));
    if (kept && str_eq(name, old_name))
        return;
    if (!name.n)
        name = kept ? old_name : alias;
    if (!name.n)
        return;
    json_set_str(a, spec, "serviceAccountName", name);
    json_set_str(a, spec, "serviceAccount", name);
}

void pod_spec_default(struct arena *a, struct json *spec, const struct json *old)
{
    static const char *const lists[] = {"containers", "initContainers", "ephemeralContainers"};
    if (!json_is(spec, JSON_OBJECT))
        return;
    set_missing(a, spec, "restartPolicy", "Always");
    set_missing(a, spec, "dnsPolicy", "ClusterFirst");
    set_missing(a, spec, "schedulerName", "default-scheduler");
    set_missing_i64(a, spec, "terminationGracePeriodSeconds", 30);
    json_object_at(a, spec, "securityContext");
    for (size_t i = 0; i < 3; i++)
        for (struct json *c = json_first(json_get(spec, lists[i])); c; c = c->next)
            container_default(a, c);
    volumes_default(a, json_get(spec, "volumes"));
    account_default(a, spec, old);
}

void pod_default(struct arena *a, struct json *spec)
{
    static const char *const lists[] = {"containers", "initContainers"};
    bool host_network = json_path_bool(spec, "hostNetwork", false);
    for (size_t i = 0; i < 2; i++)
        for (struct json *c = json_first(json_get(spec, lists[i])); c; c = c->next) {
            resources_default(a, json_get(c, "resources"));
            for (struct json *p = json_first(json_get(c, "ports")); p && host_network; p = p->next)
                if (json_path_i64(p, "hostPort", 0) == 0)
                    json_set_i64(a, p, "hostPort", json_path_i64(p, "containerPort", 0));
        }
    set_missing_bool(a, spec, "enableServiceLinks", true);
}

void pod_annotations_drop(struct json *object)
{
    static const char *const old[] = {
        "pod.beta.kubernetes.io/init-containers", "pod.alpha.kubernetes.io/init-containers",
        "pod.beta.kubernetes.io/init-container-statuses",
        "pod.alpha.kubernetes.io/init-container-statuses"};
    struct json *meta = json_get(object, "metadata"), *annotations = json_get(meta, "annotations");
    for (size_t i = 0; i < 4; i++)
        json_remove(annotations, old[i]);
    if (annotations && !json_count(annotations))
        json_remove(meta, "annotations");
}

void template_default(struct arena *a, struct json *spec, const struct json *old)
{
    struct json *template = json_object_at(a, spec, "template");
    json_object_at(a, template, "metadata");
    pod_annotations_drop(template);
    pod_spec_default(a, json_object_at(a, template, "spec"), json_path(old, "template.spec"));
}
