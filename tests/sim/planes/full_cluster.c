/*
 * Installs the full cluster, and probes its admission rules at every plane. One policy rejects all
 * default objects while one of them is missing: the leader must report that, and restore the object
 * once the policy is unbound. See full.h.
 */
#include "full.h"

#include <stdio.h>
#include <stdlib.h>

#include "api/problems.h"

#define ADMISSION_API  "/apis/admissionregistration.k8s.io/v1/"
#define POLICIES       ADMISSION_API "validatingadmissionpolicies"
#define BINDINGS       ADMISSION_API "validatingadmissionpolicybindings"
#define FLOW_GROUP     "flowcontrol.apiserver.k8s.io"
#define DEFAULT_OBJECT "flowschemas/probes"
#define RULES(resources)                                                        \
    "[{'apiGroups':['*'],'apiVersions':['*'],'operations':['CREATE','UPDATE']," \
    "'resources':[" resources "]}]"
#define POLICY(name, resources, expression)                                                    \
    "{'metadata':{'name':'" name "'},'spec':{'validations':[{'expression':'" expression "'}]," \
    "'matchConstraints':{'resourceRules':" RULES(resources) "}}}"
#define BINDING(name)                                                  \
    "{'metadata':{'name':'" name "'},'spec':{'policyName':'" name "'," \
    "'validationActions':['Deny']}}"
#define WIDGET "'apiVersion':'g0.example.com/v1','kind':'Widget',"

/* They follow the CRDs. The last one waits for full_allow_defaults. */
static const struct {
    const char *method, *path, *body;
} steps[] = {
    {"POST", "/api/v1/namespaces", "{'metadata':{'name':'full'}}"},
    {"POST", POLICIES,
     POLICY("labeled", "'secrets','widgets'",
            "request.namespace != \\'full\\' || has(object.metadata.labels)")},
    {"POST", BINDINGS, BINDING("labeled")},
    {"POST", POLICIES,
     POLICY("pinned", "'pods'", "object.spec.containers.all(c, !c.image.endsWith(\\':latest\\'))")},
    {"POST", BINDINGS, BINDING("pinned")},
    {"POST", POLICIES,
     POLICY("no-defaults", "'*'", "request.userInfo.username != \\'system:apiserver\\'")},
    {"POST", BINDINGS, BINDING("no-defaults")},
    {"POST", ADMISSION_API "validatingwebhookconfigurations",
     "{'metadata':{'name':'down'},'webhooks':[{'name':'down.example.com','failurePolicy':'Fail',"
     "'sideEffects':'None','admissionReviewVersions':['v1'],'timeoutSeconds':2,"
     "'clientConfig':{'url':'https://10.0.0.200'}," /* on the simulated network */
     "'rules':" RULES("'limitranges','clusterroles','priorityclasses'") "}]}"},
    {"DELETE", "/apis/" FLOW_GROUP "/v1/" DEFAULT_OBJECT, ""},
    {"DELETE", BINDINGS "/no-defaults", ""},
};

/* Each must be rejected, with `cause` in the message. */
static const struct {
    const char *cause, *path, *body;
} probes[] = {
    {"'labeled'", SECRETS_API, "{'metadata':{'name':'probe'}}"},
    {"'labeled'", WIDGETS_API("0"), "{" WIDGET "'metadata':{'name':'probe'}}"},
    {"data.field299", WIDGETS_API("0"),
     "{" WIDGET "'metadata':{'name':'probe','labels':{'a':'b'}},'data':{'field299':''}}"},
    {"'pinned'", "/api/v1/namespaces/shop1/pods",
     "{'metadata':{'name':'probe'},'spec':{'containers':[{'name':'a','image':'a:latest'}]}}"},
    {"down.example.com", "/api/v1/namespaces/full/limitranges", "{'metadata':{'name':'probe'}}"},
};

enum { STEPS = CRDS + sizeof steps / sizeof steps[0], PROBES = sizeof probes / sizeof probes[0] };
enum { ALL_PROBES = (1 << PROBES) - 1 };

static const char *const masters[] = {"system:masters", NULL};

bool full_connect(struct session *s)
{
    session_check(s);
    if (s->call)
        return false;
    if (sim_chance(2))
        session_close(s);
    return s->plane || session_open(s, NULL, "tenant", masters);
}

/* body has ' for ". */
static void send_request(struct session *s, const char *method, const char *path, const char *body)
{
    char *text = strdup(body);
    if (!text)
        abort();
    for (char *p = text; (p = strchr(p, '\''));)
        *p = '"';
    session_call(s, method, path, cstr_eq(method, "PATCH") ? "application/merge-patch+json" : NULL,
                 text);
    free(text);
}

static void create_crd(struct session *s, size_t number)
{
    CLEANUP_BUF struct buf body;
    buf_init(&body, FULL_BUFFER_BYTES);
    buf_printf(&body,
               "{'metadata':{'name':'widgets.g%zu.example.com'},'spec':{'group':'g%zu.example.com',"
               "'scope':'Namespaced','names':{'plural':'widgets','kind':'Widget'},'versions':[{"
               "'name':'v1','served':true,'storage':true,'schema':{'openAPIV3Schema':{"
               "'type':'object','properties':{'data':{'type':'object','properties':{",
               number, number);
    for (int i = 0; i < CRD_FIELDS; i++)
        buf_printf(&body, "%s'field%d':{'type':'string','minLength':1,'description':'%0400d'}",
                   i ? "," : "", i, i);
    buf_puts(&body, "}}}}}}]}}");
    send_request(s, "POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
                 buf_cstr(&body));
}

static void on_step(void *ctx, const struct client_reply *r)
{
    struct world *w = ctx;
    if (r->rc)
        fail(w, "step %zu of the full cluster fails without faults: %s", w->full->step, r->message);
    w->full->step++;
}

static void take_step(struct full_cluster *f)
{
    if (!full_connect(&f->admin))
        return;
    if (f->step < CRDS) {
        create_crd(&f->admin, f->step);
        return;
    }
    const size_t i = f->step - CRDS;
    send_request(&f->admin, steps[i].method, steps[i].path, steps[i].body);
}

static void on_probe(void *ctx, const struct client_reply *r)
{
    struct world *w = ctx;
    struct full_cluster *f = w->full;
    const int plane = f->prober.plane->number;
    trace(w, "probe %zu at plane %d: %d %s", f->probe, plane, r->status, r->message);
    if (strstr(r->message, probes[f->probe].cause)) {
        f->rejected[plane] |= (unsigned)f->ending << f->probe;
        f->rejections++;
    } else if (r->status && r->status < 500 && r->status != 429) {
        fail(w, "plane %d does not enforce %s: %d %s", plane, probes[f->probe].cause, r->status,
             r->message);
    }
}

static void send_probe(struct world *w)
{
    struct full_cluster *f = w->full;
    if (!full_connect(&f->prober))
        return;
    const unsigned missing = ALL_PROBES & ~f->rejected[f->prober.plane->number];
    if (!missing)
        return;
    f->probe = f->ending ? (size_t)__builtin_ctz(missing) : sim_below(PROBES);
    send_request(&f->prober, "POST", probes[f->probe].path, probes[f->probe].body);
}

void full_begin(struct world *w)
{
    struct full_cluster *f = w->full = calloc(1, sizeof *f);
    if (!f)
        abort();
    f->admin = (struct session){.world = w, .done = on_step, .ctx = w};
    f->prober = (struct session){.world = w, .done = on_probe, .ctx = w};
    f->step_limit = STEPS - 1;
    for (int i = 0; i < LARGE_OBJECTS; i++)
        writer_init(&f->writers[i], w, i);
    for (int i = 0; i < INFORMERS; i++)
        informer_init(&f->informers[i], w);
}

void full_act(struct world *w)
{
    struct full_cluster *f = w->full;
    w->full_due_ns = sim.now_ns + 50 * MS;
    if (f->step < f->step_limit) {
        take_step(f);
        return;
    }
    if (full_check_installed(w)) {
        for (int i = 0; i < LARGE_OBJECTS; i++)
            if (!f->writers[i].revision)
                writer_act(&f->writers[i]);
        return;
    }
    if (!f->ending) {
        const int pace = w->faults ? w->pace : 1;
        w->full_due_ns += (int64_t)sim_below(SECOND) * pace;
        writer_act(&f->writers[sim_below(LARGE_OBJECTS)]);
    }
    for (int i = 0; i < INFORMERS; i++)
        informer_act(&f->informers[i]);
    send_probe(w);
}

const char *full_check_installed(struct world *w)
{
    for (int i = 0; i < LARGE_OBJECTS; i++)
        if (!w->full->writers[i].revision)
            return "the full cluster is not installed";
    return NULL;
}

void full_stop_writing(struct world *w)
{
    w->full->ending = true;
    w->full_due_ns = sim.now_ns;
}

void full_allow_defaults(struct world *w)
{
    w->full->step_limit = STEPS;
}

static bool reports_default_object(const struct plane *p)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, FULL_BUFFER_BYTES);
    struct json *report = json_new(&a, JSON_OBJECT);
    api_problems_list(p->api, &a, FULL_BUFFER_BYTES, report);
    for (const struct json *m = json_first(json_get(report, "problems")); m; m = m->next)
        if (strstr(json_cstr(m), DEFAULT_OBJECT))
            return true;
    return false;
}

static const char *check_plane(const struct full_cluster *f, const struct plane *p)
{
    const struct plane *leader = leading(p->world);
    const bool allowed = f->step_limit == STEPS;
    if (store_revision(p->store) != store_revision(leader->store))
        return "the planes are not at the same revision";
    if (f->rejected[p->number] != ALL_PROBES)
        return "a plane has not rejected every probe";
    if (allowed == !store_get(p->store, STR("/" FLOW_GROUP "/" DEFAULT_OBJECT)))
        return allowed ? "a default object is not restored" : "a default object evaded the policy";
    if (p == leader && !allowed)
        return reports_default_object(p) ? NULL : "a rejected default object is not reported";
    return reports_default_object(p) ? "a default object is still reported" : NULL;
}

const char *full_check_end(struct world *w)
{
    struct full_cluster *f = w->full;
    const char *why = formed(w) ? NULL : "the planes are not all there";
    for (int i = 0; i < w->plane_count && !why; i++)
        why = check_plane(f, &w->planes[i]);
    for (int i = 0; i < INFORMERS && !why; i++)
        why = informer_check_end(&f->informers[i]);
    for (int i = 0; i < LARGE_OBJECTS && !why; i++)
        why = writer_check_end(&f->writers[i]);
    return why;
}

void full_report(const struct world *w)
{
    const struct full_cluster *f = w->full;
    printf("  full cluster: %u large writes, %u lists, %u events, %u probes rejected\n", f->writes,
           f->lists, f->events, f->rejections);
}
