/* Columns of mutating policies, certificates for pods, device taints and migrations of storage. */
#include "kube/schema/printers/printers_int.h"

static void put_path(struct printers_row *row, const struct json *o, const char *path)
{
    printers_put(row, json_path_cstr(o, path));
}

static void policy_cells(struct printers_row *row, const struct json *o)
{
    const struct json *kind = json_path(o, "spec.paramKind");
    printers_put_name(row, o);
    printers_put_int(row, json_count(json_path(o, "spec.mutations")));
    if (json_absent(kind))
        printers_put(row, "<unset>");
    else
        printers_putf(row, "%s/%s", json_cstr(json_get(kind, "apiVersion")),
                      json_cstr(json_get(kind, "kind")));
    printers_put_created(row, o);
}

static void binding_cells(struct printers_row *row, const struct json *o)
{
    const char *namespace = json_path_cstr(o, "spec.paramRef.namespace");
    printers_put_name(row, o);
    put_path(row, o, "spec.policyName");
    if (json_absent(json_path(o, "spec.paramRef")))
        printers_put(row, "<unset>");
    else if (!json_absent(json_path(o, "spec.paramRef.selector")))
        printers_put_selector(row, json_path(o, "spec.paramRef.selector"), "<all>");
    else
        printers_putf(row, "%s/%s", *namespace ? namespace : "*",
                      json_path_cstr(o, "spec.paramRef.name"));
    printers_put_created(row, o);
}

static void trust_bundle_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put_or(row, json_path_cstr(o, "spec.signerName"), "<none>");
}

/* The first of the conditions that is true, which are each the end of it. */
static const char *state_of(const struct json *o, const char *const *types, const char *otherwise)
{
    for (; *types; types++)
        if (printers_condition_true(o, *types))
            return *types;
    return otherwise;
}

static void certificate_request_cells(struct printers_row *row, const struct json *o)
{
    static const char *const ends[] = {"Issued", "Denied", "Failed", NULL};
    printers_put_name(row, o);
    put_path(row, o, "spec.podName");
    put_path(row, o, "spec.serviceAccountName");
    put_path(row, o, "spec.nodeName");
    put_path(row, o, "spec.signerName");
    printers_put(row, state_of(o, ends, "Pending"));
    printers_put_created(row, o);
}

static void taint_rule_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    put_path(row, o, "spec.taint.key");
    put_path(row, o, "spec.taint.value");
    put_path(row, o, "spec.taint.effect");
    printers_put_since(row, json_path(o, "spec.taint.timeAdded"), "<unknown>");
    printers_put_created(row, o);
}

static void migration_cells(struct printers_row *row, const struct json *o)
{
    static const char *const states[] = {"Succeeded", "Failed", "Running", NULL};
    const char *group = json_path_cstr(o, "spec.resource.group");
    printers_put_name(row, o);
    printers_putf(row, "%s%s%s", json_path_cstr(o, "spec.resource.resource"), *group ? "." : "", group);
    printers_put(row, state_of(o, states, ""));
}

#define ADMISSION "admissionregistration.k8s.io"

const struct printers_kind printers_policies[] = {
    {ADMISSION, "mutatingadmissionpolicies", "Name|#Mutations|ParamKind|Age", policy_cells},
    {ADMISSION, "mutatingadmissionpolicybindings", "Name|PolicyName|ParamRef|Age", binding_cells},
    {"certificates.k8s.io", "clustertrustbundles", "Name|SignerName", trust_bundle_cells},
    {"certificates.k8s.io", "podcertificaterequests",
     "Name|PodName|ServiceAccountName|NodeName|SignerName|State|Age", certificate_request_cells},
    {"resource.k8s.io", "devicetaintrules", "Name|Key|Value|Effect|TimeAdded|Age", taint_rule_cells},
    {"storagemigration.k8s.io", "storageversionmigrations", "Name|Resource|Status", migration_cells},
    {NULL, NULL, NULL, NULL},
};
