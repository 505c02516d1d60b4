/* The controllers that respond to the node, and the owner's access to its NodeMachine. */
#include "kube/machine_api/trial.h"
#include "lib/codec/condition.h"
#include "tests/sim/boot/api.h"

enum { TEXT_BYTES = 2048 };

static struct json *parse_format(const char *fmt, va_list ap)
{
    char text[TEXT_BYTES];
    STR_MUST_FIT(str_vformat(text, sizeof text, fmt, ap));
    for (char *quote = text; (quote = strchr(quote, '\''));)
        *quote = '"';
    return api_parse(arena_str(api_arena(), str_of(text)));
}

static PRINTF_LIKE(1, 2) struct json *tree(const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    struct json *root = parse_format(fmt, ap);
    va_end(ap);
    return root;
}

void api_set_spec(const char *fmt, ...)
{
    struct json *root = api_get("nodemachines", NULL);
    va_list ap;
    va_start(ap, fmt);
    json_set(api_arena(), root, "spec", parse_format(fmt, ap));
    va_end(ap);
    api_put("nodemachines", root);
}

const char *api_node_text(const char *path)
{
    return json_path_cstr(api_get("nodes", NULL), path);
}

/* The owner asks all the time, so the object is parsed only once for each revision. */
const char *api_status(const char *part, const char *member)
{
    struct arena *a = &machine.status_arena;
    int64_t request;
    if (machine.status_revision != world.revision) {
        const struct str text = api_text("nodemachines", NULL);
        arena_done(a);
        arena_init(a, SCRATCH_BYTES);
        MUST(json_parse(a, text.n ? text : STR("{}"), NULL, &machine.status, NULL));
        machine.status_revision = world.revision;
    }
    const struct json *status = json_get(json_get(machine.status, "status"), part);
    return str_to_i64(json_path_str(status, "request"), &request) == 0 && request == world.requests
               ? json_path_cstr(status, member)
               : "";
}

static void store_in_spec(const char *path, struct json *value)
{
    struct json *root = api_get("nodemachines", NULL);
    json_set_path(api_arena(), json_object_at(api_arena(), root, "spec"), path, value);
    api_put("nodemachines", root);
}

void api_store_baseline(void)
{
    store_in_spec("trial",
                  tree("{'subject':'release','request':'%d','workloads':[{'name':'" WORKLOAD "'}]}",
                       world.requests));
}

void controllers_renew_verdict(void)
{
    if (!cstr_eq(api_status("release", "phase"), "Trial"))
        return;
    const struct json *root = api_get("nodemachines", NULL);
    if (!trial_awaits_workloads(root, trial_of(api_arena(), root)))
        return;
    const bool ready = condition_is_true(api_get("pods", WORKLOAD), "Ready");
    store_in_spec("trial.verdict",
                  tree("{'sequence':%d,'passed':%s,'message':'%s'}", world.revision,
                       ready ? "true" : "false", ready ? "" : WORKLOAD " is not ready"));
}

struct json *controllers_layers(void)
{
    const char *argument = scenario->argument, *quote = argument && argument[0] ? "'" : "";
    const char *kernel = argument ? arena_printf(api_arena(), ",'kernel':{'arguments':[%s%s%s]}",
                                                 quote, argument, quote)
                                  : "";
    return tree("{'revision':'changed','layers':[{'name':'all','uid':'1','generation':1,"
                "'config':{'pods':{'max_pods':%d}%s}}]}",
                scenario->max_pods, kernel);
}

/* The kubelet deletes a ReplicaSet's pod when it has terminated it for a shutdown. */
static void replace_workload(void)
{
    if (!machine.ready_ms || api_text("pods", WORKLOAD).n)
        return;
    api_put("pods",
            tree("{'metadata':{'name':'" WORKLOAD "','namespace':'default','ownerReferences':["
                 "{'kind':'ReplicaSet','name':'" WORKLOAD "','uid':'1','controller':true}]},"
                 "'spec':{'nodeName':'%s','restartPolicy':'Always',"
                 "'terminationGracePeriodSeconds':30,'containers':[{'name':'" WORKLOAD "',"
                 "'image':'web:1','imagePullPolicy':'IfNotPresent','args':['stop=%d']}]}}",
                 api_node_text("metadata.name"), WORKLOAD_STOP_MS));
}

/* Assigns the pod CIDR, and taints the node while it is not Ready. */
static void reconcile_node(struct json *node)
{
    const bool ready = condition_is_true(node, "Ready");
    REQUIRE(!world.may_erase, "a node that was removed for a reset registers again");
    if (!ready || !str_is(json_path_str(node, "status.nodeInfo.bootID"), machine.boot_id))
        machine.ready_ms = 0;
    else if (!machine.ready_ms)
        machine.ready_ms = now_ms();
    struct json *spec =
        tree("{'podCIDR':'10.244.0.0/24','podCIDRs':['10.244.0.0/24'],'taints':[%s]}",
             ready ? "" : "{'key':'node.kubernetes.io/not-ready','effect':'NoSchedule'}");
    if (json_equal(spec, json_get(node, "spec")))
        return;
    json_set(api_arena(), node, "spec", spec);
    api_put("nodes", node);
}

static void remove_leaving_node(void)
{
    if (!cstr_eq(api_status("power", "phase"), "Leaving") || world.may_erase)
        return;
    world.may_erase = true;
    machine.ready_ms = 0;
    api_delete("nodes", NULL);
}

void controllers_respond(const char *resource, struct json *object)
{
    if (cstr_eq(resource, "nodes")) {
        reconcile_node(object);
    } else if (cstr_eq(resource, "nodemachines")) {
        check_status();
        remove_leaving_node();
    }
    replace_workload();
}
