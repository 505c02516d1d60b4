/* See admission.h. */
#include "tests/sim/controllers/admission.h"

#include "lib/base/limits.h"
#include "tests/sim/controllers/requests.h"

#define ADMISSION_API  "/apis/admissionregistration.k8s.io/v1/"
#define BINDINGS       ADMISSION_API "validatingadmissionpolicybindings"
#define DEFAULT_OBJECT "flowschemas/probes"
#define DEFAULT_PATH   "/apis/flowcontrol.apiserver.k8s.io/v1/" DEFAULT_OBJECT
#define RULES \
    "[{apiGroups: ['*'], apiVersions: ['*'], operations: [CREATE, UPDATE], resources: [%s]}]"
#define WIDGET "apiVersion: g0.example.com/v1\nkind: Widget\n"

static const struct probe {
    const char *cause, *path, *body; /* cause: in the message of the rejection */
} probes[] = {
    {"'labeled'", SECRETS_API, "metadata: {name: probe}"},
    {"'labeled'", WIDGETS_API("0"), WIDGET "metadata: {name: probe}"},
    {"data.field299", WIDGETS_API("0"),
     WIDGET "metadata: {name: probe, labels: {a: b}}\ndata: {field299: ''}"},
    {"'pinned'", "/api/v1/namespaces/shop1/pods",
     "metadata: {name: probe}\nspec: {containers: [{name: a, image: 'a:latest'}]}"},
    {"down.example.com", "/api/v1/namespaces/full/limitranges", "metadata: {name: probe}"},
};

static void create_crd(int number)
{
    CLEANUP_BUF struct buf fields;
    buf_init(&fields, LIMIT_BODY_BYTES);
    for (int i = 0; i < CRD_FIELDS; i++)
        buf_printf(&fields, "field%d: {type: string, minLength: 1, description: '%0400d'}, ", i, i);
    request_create(
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
        sim_text("metadata: {name: widgets.g%d.example.com}\n"
                 "spec: {group: g%d.example.com, scope: Namespaced,\n"
                 "  names: {plural: widgets, kind: Widget},\n"
                 "  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema:\n"
                 "    {type: object, properties: {data: {type: object, properties: {%s}}}}}}]}",
                 number, number, buf_cstr(&fields)));
}

static void create_policy(const char *name, const char *resources, const char *expression)
{
    request_create(ADMISSION_API "validatingadmissionpolicies",
                   sim_text("metadata: {name: %s}\nspec: {validations: [{expression: \"%s\"}],\n"
                            "  matchConstraints: {resourceRules: " RULES "}}",
                            name, expression, resources));
    request_create(
        BINDINGS,
        sim_text("metadata: {name: %s}\nspec: {policyName: %s, validationActions: [Deny]}", name,
                 name));
}

void admission_install(void)
{
    for (int i = 0; i < CRDS; i++)
        create_crd(i);
    request_create("/api/v1/namespaces", "metadata: {name: full}");
    create_policy("labeled", "secrets, widgets",
                  "request.namespace != 'full' || has(object.metadata.labels)");
    create_policy("pinned", "pods", "object.spec.containers.all(c, !c.image.endsWith(':latest'))");
    create_policy("no-defaults", "'*'", "request.userInfo.username != 'system:apiserver'");
    /* No machine of the simulated network has this address. */
    request_create(ADMISSION_API "validatingwebhookconfigurations",
                   sim_text("metadata: {name: down}\nwebhooks: [{name: down.example.com,\n"
                            "  failurePolicy: Fail, sideEffects: None, timeoutSeconds: 2,\n"
                            "  admissionReviewVersions: [v1], rules: " RULES ",\n"
                            "  clientConfig: {url: 'https://10.0.0.200'}}]",
                            "limitranges, clusterroles, priorityclasses"));
    UNTIL(owner_delete(DEFAULT_PATH));
}

static const char *is_rejected(const struct probe *p, int server)
{
    const struct response r = request_at(server, "POST", p->path, p->body);
    if (strstr(r.message, p->cause))
        return NULL;
    if (response_is_final(r))
        sim_fail("node%d does not enforce %s: %d %s", server + 1, p->cause, r.status, r.message);
    return owner_failure(p->path, r);
}

void admission_probe(void)
{
    is_rejected(&DRAW(probes), owner_server());
}

static const char *is_reported(bool expected)
{
    const struct response r = owner_request("GET", "/problems", NULL);
    if (r.status == 200 && !strstr(r.text.p, DEFAULT_OBJECT) == expected)
        return expected ? "a rejected default object is not reported"
                        : "a default object is still reported";
    return owner_failure("/problems", r);
}

void admission_finish(void)
{
    const struct json *object;
    EACH_MEMBER (m)
        for (size_t i = 0; i < COUNT(probes); i++)
            UNTIL(is_rejected(&probes[i], m->id));
    UNTIL(is_reported(true) ?: owner_is_gone(DEFAULT_PATH));
    UNTIL(owner_delete(BINDINGS "/no-defaults"));
    UNTIL(owner_get(DEFAULT_PATH, &object) ?: is_reported(false));
}
