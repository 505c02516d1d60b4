/* See config_pods.h. */
#include "machine/config/config_pods.h"

#include "controlplane/api/auth/node_graph.h"
#include "controlplane/api/kinds/kinds.h"
#include "kube/schema/schema.h"
#include "lib/codec/names.h"
#include "lib/port/machine_layout.h"

bool config_cpus_ok(struct str text)
{
    struct cpu_set cpus;
    return cpu_set_parse(text, &cpus) == 0 && cpu_set_count(&cpus);
}

bool config_page_size_ok(struct str text)
{
    return str_is(text, memory_kinds[MEMORY_HUGE_2M].size) ||
           str_is(text, memory_kinds[MEMORY_HUGE_1G].size);
}

static void refuse_reference(void *ctx, enum node_reach what, struct str name)
{
    (void)what;
    err_set(ctx, E_INVALID,
            "a static pod cannot reference API objects, but references \"" STR_FMT "\"",
            STR_ARG(name));
}

static int check_static_pod(struct arena *a, struct json *pod, struct err *err)
{
    const struct schema_type *type = schema_type_find(STR("io.k8s.api.core.v1.Pod"));
    struct field_errors errors = {.arena = a};
    struct schema_problems problems = {0};
    struct str kind = json_path_str(pod, "kind");
    if (!json_is(pod, JSON_OBJECT) || (kind.n && !str_is(kind, "Pod")))
        return err_set(err, E_INVALID, "the value is not a Pod manifest");
    int rc = schema_check(a, type, pod, SCHEMA_STRICT, &problems, err);
    if (rc < 0)
        return rc;
    struct json *meta = json_object_at(a, pod, "metadata"), *spec = json_object_at(a, pod, "spec");
    if (!json_path_str(meta, "namespace").n)
        json_set_cstr(a, meta, "namespace", "default");
    if (names_dns1123_label(json_path_str(meta, "name")) ||
        names_dns1123_label(json_path_str(meta, "namespace")))
        return err_set(err, E_INVALID, "metadata.name and metadata.namespace must be DNS labels");
    pod_spec_default(a, spec, NULL);
    pod_default(a, spec);
    if (schema_default(a, type, pod) < 0 || a->failed)
        return err_set(err, E_NOMEM, "the manifest is too large");
    pod_spec_validate(&errors, FIELD(NULL, "spec"), spec);
    if (errors.first)
        return err_set(err, E_INVALID, "%s: %s", errors.first->field, errors.first->message);
    node_graph_names(pod, refuse_reference, err);
    return -err->code;
}

const char *config_check_static_pods(struct config_value *v)
{
    struct json *first = json_first(v->json);
    for (struct json *pod = first; pod; pod = pod->next) {
        int rc = check_static_pod(v->arena, pod, &v->scratch);
        for (const struct json *other = first; rc == 0 && other != pod; other = other->next)
            if (json_equal(json_path(other, "metadata.name"), json_path(pod, "metadata.name")) &&
                json_equal(json_path(other, "metadata.namespace"),
                           json_path(pod, "metadata.namespace")))
                rc = err_set(&v->scratch, E_INVALID, "duplicate name");
        if (rc < 0) {
            v->json = pod;
            err_wrap(&v->scratch, rc, "a Pod");
            return v->scratch.text;
        }
    }
    return NULL;
}
