/* Storage, networking, policy, RBAC, and the API's own machinery. */
#include <stdio.h>

#include "lib/codec/quantity.h"
#include "lib/codec/time.h"
#include "kube/schema/printers/printers_int.h"

enum { TEXT_MOST = 4 * 1024 * 1024 };

static void put_path(struct printers_row *row, const struct json *o, const char *path)
{
    printers_put(row, json_path_cstr(o, path));
}

static void created_at_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    put_path(row, o, "metadata.creationTimestamp");
}

/* ---- storage ---- */

static void put_phase(struct printers_row *row, const struct json *o)
{
    bool deleting = !json_absent(json_path(o, "metadata.deletionTimestamp"));
    printers_put(row, deleting ? "Terminating" : json_path_cstr(o, "status.phase"));
}

static void volume_cells(struct printers_row *row, const struct json *o)
{
    const struct json *claim = json_path(o, "spec.claimRef");
    printers_put_name(row, o);
    put_path(row, o, "spec.capacity.storage");
    printers_put_access_modes(row, json_path(o, "spec.accessModes"));
    put_path(row, o, "spec.persistentVolumeReclaimPolicy");
    put_phase(row, o);
    if (json_absent(claim))
        printers_put(row, "");
    else
        printers_putf(row, "%s/%s", json_cstr(json_get(claim, "namespace")),
                      json_cstr(json_get(claim, "name")));
    put_path(row, o, "spec.storageClassName");
    printers_put_or(row, json_path_cstr(o, "spec.volumeAttributesClassName"), "<unset>");
    put_path(row, o, "status.reason");
    printers_put_created(row, o);
    printers_put_or(row, json_path_cstr(o, "spec.volumeMode"), "<unset>");
}

static void claim_cells(struct printers_row *row, const struct json *o)
{
    const char *volume = json_path_cstr(o, "spec.volumeName");
    printers_put_name(row, o);
    put_phase(row, o);
    printers_put(row, volume);
    printers_put_or(row, *volume ? json_path_cstr(o, "status.capacity.storage") : "", *volume ? "0" : "");
    printers_put_access_modes(row, *volume ? json_path(o, "status.accessModes") : NULL);
    put_path(row, o, "spec.storageClassName");
    printers_put_or(row, json_path_cstr(o, "spec.volumeAttributesClassName"), "<unset>");
    printers_put_created(row, o);
    printers_put_or(row, json_path_cstr(o, "spec.volumeMode"), "<unset>");
}

static void storage_class_cells(struct printers_row *row, const struct json *o)
{
    const char *reclaim = json_cstr(json_get(o, "reclaimPolicy"));
    const struct json *is_default = json_get(json_path(o, "metadata.annotations"),
                                             "storageclass.kubernetes.io/is-default-class");
    printers_putf(row, "%s%s", json_path_cstr(o, "metadata.name"),
                  cstr_eq(json_cstr(is_default), "true") ? " (default)" : "");
    printers_put(row, json_cstr(json_get(o, "provisioner")));
    printers_put_or(row, reclaim, "Delete");
    printers_put_or(row, json_cstr(json_get(o, "volumeBindingMode")), "<unset>");
    printers_put_bool(row, json_get(o, "allowVolumeExpansion"), false);
    printers_put_created(row, o);
}

static void attachment_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    put_path(row, o, "spec.attacher");
    put_path(row, o, "spec.source.persistentVolumeName");
    put_path(row, o, "spec.nodeName");
    printers_put_bool(row, json_path(o, "status.attached"), false);
    printers_put_created(row, o);
}

static void csi_driver_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put_bool(row, json_path(o, "spec.attachRequired"), true);
    printers_put_bool(row, json_path(o, "spec.podInfoOnMount"), false);
    printers_put_bool(row, json_path(o, "spec.storageCapacity"), false);
    printers_put_joined(row, json_path(o, "spec.tokenRequests"), "audience", "<unset>");
    printers_put_bool(row, json_path(o, "spec.requiresRepublish"), false);
    printers_put_joined(row, json_path(o, "spec.volumeLifecycleModes"), "", "<none>");
    printers_put_created(row, o);
}

static void csi_node_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put_int(row, json_count(json_path(o, "spec.drivers")));
    printers_put_created(row, o);
}

static void attributes_class_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put(row, json_path_cstr(o, "driverName"));
    printers_put_created(row, o);
}

/* ---- networking ---- */

static void ingress_cells(struct printers_row *row, const struct json *o)
{
    size_t hosts = 0;
    CLEANUP_BUF struct buf h, a;
    buf_init(&h, TEXT_MOST);
    buf_init(&a, TEXT_MOST);
    for (const struct json *r = json_first(json_path(o, "spec.rules")); r; r = r->next) {
        const char *host = json_cstr(json_get(r, "host"));
        if (*host && hosts++ < 3)
            buf_printf(&h, "%s%s", hosts > 1 ? "," : "", host);
    }
    if (hosts > 3)
        buf_printf(&h, " + %zu more...", hosts - 3);
    printers_write_ingress(row, &a, o);
    printers_put_name(row, o);
    printers_put_or(row, json_path_cstr(o, "spec.ingressClassName"), "<none>");
    printers_put_buf(row, &h, "*");
    printers_put_buf(row, &a, "");
    printers_put(row, json_count(json_path(o, "spec.tls")) ? "80, 443" : "80");
    printers_put_created(row, o);
}

static void ingress_class_cells(struct printers_row *row, const struct json *o)
{
    const struct json *p = json_path(o, "spec.parameters");
    const char *group = json_cstr(json_get(p, "apiGroup"));
    printers_put_name(row, o);
    put_path(row, o, "spec.controller");
    if (json_absent(p))
        printers_put(row, "<none>");
    else
        printers_putf(row, "%s%s%s/%s", json_cstr(json_get(p, "kind")), *group ? "." : "", group,
                      json_cstr(json_get(p, "name")));
    printers_put_created(row, o);
}

static void network_policy_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put_selector(row, json_path(o, "spec.podSelector"), "<none>");
    printers_put_created(row, o);
}

static void ip_address_cells(struct printers_row *row, const struct json *o)
{
    const struct json *p = json_path(o, "spec.parentRef");
    const char *group = json_cstr(json_get(p, "group")),
               *namespace = json_cstr(json_get(p, "namespace"));
    printers_put_name(row, o);
    printers_putf(row, "%s%s%s/%s%s%s", json_cstr(json_get(p, "resource")), *group ? "." : "",
                  group, namespace, *namespace ? "/" : "", json_cstr(json_get(p, "name")));
    printers_put_created(row, o);
}

static void service_cidr_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put_joined(row, json_path(o, "spec.cidrs"), "", "");
    printers_put_created(row, o);
}

/* ---- policy and scheduling ---- */

static void put_int_or_string(struct printers_row *row, const struct json *j)
{
    if (json_absent(j))
        printers_put(row, "N/A");
    else if (json_is(j, JSON_INT))
        printers_putf(row, "%lld", (long long)j->i64);
    else
        printers_put(row, json_cstr(j));
}

static void disruption_budget_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    put_int_or_string(row, json_path(o, "spec.minAvailable"));
    put_int_or_string(row, json_path(o, "spec.maxUnavailable"));
    printers_put_int(row, json_path_i64(o, "status.disruptionsAllowed", 0));
    printers_put_created(row, o);
}

static void priority_class_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put_int(row, json_i64(json_get(o, "value"), 0));
    printers_put_bool(row, json_get(o, "globalDefault"), false);
    printers_put_created(row, o);
    printers_put(row, json_cstr(json_get(o, "preemptionPolicy")));
}

static void runtime_class_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put(row, json_cstr(json_get(o, "handler")));
    printers_put_created(row, o);
}

static void write_metric_value(struct buf *b, const struct json *value, const char *absent)
{
    if (json_absent(value))
        buf_puts(b, absent);
    else if (json_is(value, JSON_INT)) /* a utilization; quantities are strings */
        buf_printf(b, "%lld%%", (long long)value->i64);
    else
        buf_append_str(b, json_str(value));
}

/* One metric of an HPA's spec beside its current value. */
static void write_metric(struct buf *b, const struct json *metric, const struct json *status)
{
    static const struct {
        const char *type, *member;
        const char *otherwise; /* what is shown if the target has no averageValue */
        const char *average_suffix;
    } sources[] = {
        {"Resource", "resource", "averageUtilization", ""},
        {"ContainerResource", "containerResource", "averageUtilization", ""},
        {"Pods", "pods", "averageValue", ""},
        {"Object", "object", "value", " (avg)"},
        {"External", "external", "value", " (avg)"},
    };
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        if (!cstr_eq(json_path_cstr(metric, "type"), sources[i].type))
            continue;
        const struct json *source = json_get(metric, sources[i].member);
        const struct json *target = json_get(source, "target");
        const struct json *current = json_get(json_get(status, sources[i].member), "current");
        const bool average = !json_absent(json_get(target, "averageValue"));
        const char *shown = average ? "averageValue" : sources[i].otherwise;
        if (json_path_str(source, "name").n)
            buf_printf(b, "%s: ", json_path_cstr(source, "name"));
        write_metric_value(b, json_get(current, shown), "<unknown>");
        buf_putc(b, '/');
        write_metric_value(b, json_get(target, shown), "<auto>");
        buf_puts(b, average ? sources[i].average_suffix : "");
        return;
    }
    buf_puts(b, "<unknown type>");
}

static void put_targets(struct printers_row *row, const struct json *o)
{
    const struct json *metrics = json_path(o, "spec.metrics");
    const struct json *v1 = json_path(o, "spec.targetCPUUtilizationPercentage");
    uint32_t at = 0;
    CLEANUP_BUF struct buf b;
    buf_init(&b, TEXT_MOST);
    if (!json_absent(v1)) {
        const struct json *now = json_path(o, "status.currentCPUUtilizationPercentage");
        if (json_absent(now))
            printers_putf(row, "cpu: <unknown>/%d%%", (int)json_i64(v1, 0));
        else
            printers_putf(row, "cpu: %d%%/%d%%", (int)json_i64(now, 0), (int)json_i64(v1, 0));
        return;
    }
    for (const struct json *m = json_first(metrics); m; m = m->next, at++) {
        if (at >= 2)
            continue;
        buf_puts(&b, at ? ", " : "");
        write_metric(&b, m, json_at(json_path(o, "status.currentMetrics"), at));
    }
    if (at > 2)
        buf_printf(&b, " + %u more...", at - 2);
    printers_put_buf(row, &b, "<none>");
}

static void autoscaler_cells(struct printers_row *row, const struct json *o)
{
    const struct json *min = json_path(o, "spec.minReplicas");
    printers_put_name(row, o);
    printers_putf(row, "%s/%s", json_path_cstr(o, "spec.scaleTargetRef.kind"),
                  json_path_cstr(o, "spec.scaleTargetRef.name"));
    put_targets(row, o);
    if (json_absent(min))
        printers_put(row, "<unset>");
    else
        printers_putf(row, "%d", (int)json_i64(min, 0));
    printers_put_int(row, json_path_i64(o, "spec.maxReplicas", 0));
    printers_put_int(row, json_path_i64(o, "status.currentReplicas", 0));
    printers_put_created(row, o);
}

/* ---- RBAC, certificates, leases ---- */

static void put_subjects(struct printers_row *row, const struct json *o, const char *kind)
{
    CLEANUP_BUF struct buf b;
    buf_init(&b, TEXT_MOST);
    for (const struct json *s = json_first(json_get(o, "subjects")); s; s = s->next) {
        const char *namespace = json_cstr(json_get(s, "namespace"));
        if (!cstr_eq(json_cstr(json_get(s, "kind")), kind))
            continue;
        buf_puts(&b, buf_len(&b) ? ", " : "");
        if (cstr_eq(kind, "ServiceAccount"))
            buf_printf(&b, "%s/", namespace);
        buf_puts(&b, json_cstr(json_get(s, "name")));
    }
    printers_put_buf(row, &b, "");
}

static void binding_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_putf(row, "%s/%s", json_path_cstr(o, "roleRef.kind"),
                  json_path_cstr(o, "roleRef.name"));
    printers_put_created(row, o);
    put_subjects(row, o, "User");
    put_subjects(row, o, "Group");
    put_subjects(row, o, "ServiceAccount");
}

static void signing_request_cells(struct printers_row *row, const struct json *o)
{
    const struct json *seconds = json_path(o, "spec.expirationSeconds");
    char age[16] = "<none>";
    bool approved = printers_condition(o, "Approved"), denied = printers_condition(o, "Denied");
    bool failed = printers_condition(o, "Failed"),
         issued = *json_path_cstr(o, "status.certificate");
    if (!json_absent(seconds))
        printers_age(age, json_i64(seconds, 0) * 1000);
    printers_put_name(row, o);
    printers_put_created(row, o);
    printers_put_or(row, json_path_cstr(o, "spec.signerName"), "<none>");
    put_path(row, o, "spec.username");
    printers_put(row, age);
    printers_putf(row, "%s%s%s",
                  denied     ? "Denied"
                  : approved ? "Approved"
                             : "Pending",
                  failed ? ",Failed" : "", issued ? ",Issued" : "");
}

static void lease_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    put_path(row, o, "spec.holderIdentity");
    printers_put_created(row, o);
}

/* ---- the API's own machinery ---- */

static void webhooks_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put_int(row, json_count(json_get(o, "webhooks")));
    printers_put_created(row, o);
}

static void admission_policy_cells(struct printers_row *row, const struct json *o)
{
    const struct json *kind = json_path(o, "spec.paramKind");
    printers_put_name(row, o);
    printers_put_int(row, json_count(json_path(o, "spec.validations")));
    if (json_absent(kind))
        printers_put(row, "<unset>");
    else
        printers_putf(row, "%s/%s", json_cstr(json_get(kind, "apiVersion")),
                      json_cstr(json_get(kind, "kind")));
    printers_put_created(row, o);
}

static void admission_binding_cells(struct printers_row *row, const struct json *o)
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

static void api_service_cells(struct printers_row *row, const struct json *o)
{
    const struct json *service = json_path(o, "spec.service"),
                      *c = printers_condition(o, "Available");
    const char *status = json_cstr(json_get(c, "status"));
    printers_put_name(row, o);
    if (json_absent(service))
        printers_put(row, "Local");
    else
        printers_putf(row, "%s/%s", json_cstr(json_get(service, "namespace")),
                      json_cstr(json_get(service, "name")));
    if (!c || cstr_eq(status, "True"))
        printers_put_or(row, status, "Unknown");
    else
        printers_putf(row, "%s (%s)", status, json_cstr(json_get(c, "reason")));
    printers_put_created(row, o);
}

static void flow_schema_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    put_path(row, o, "spec.priorityLevelConfiguration.name");
    printers_put_int(row, json_path_i64(o, "spec.matchingPrecedence", 0));
    printers_put_or(row, json_path_cstr(o, "spec.distinguisherMethod.type"), "<none>");
    printers_put_created(row, o);
    printers_put_or(row, json_cstr(json_get(printers_condition(o, "Dangling"), "status")), "?");
}

static void put_number_or(struct printers_row *row, const struct json *j)
{
    if (json_absent(j))
        printers_put(row, "<none>");
    else
        printers_put_int(row, json_i64(j, 0));
}

static void priority_level_cells(struct printers_row *row, const struct json *o)
{
    const struct json *limited = json_path(o, "spec.limited");
    const struct json *queuing = json_path(limited, "limitResponse.queuing");
    printers_put_name(row, o);
    put_path(row, o, "spec.type");
    put_number_or(row, json_get(limited, "nominalConcurrencyShares"));
    put_number_or(row, json_get(queuing, "queues"));
    put_number_or(row, json_get(queuing, "handSize"));
    put_number_or(row, json_get(queuing, "queueLengthLimit"));
    printers_put_created(row, o);
}

static void resource_claim_cells(struct printers_row *row, const struct json *o)
{
    bool allocated = !json_absent(json_path(o, "status.allocation"));
    bool reserved = json_count(json_path(o, "status.reservedFor"));
    bool deleting = !json_absent(json_path(o, "metadata.deletionTimestamp"));
    printers_put_name(row, o);
    printers_putf(row, "%s%s%s", deleting ? "deleted" : "",
                  allocated ? (deleting ? ",allocated" : "allocated") : deleting ? "" : "pending",
                  reserved ? ",reserved" : "");
    printers_put_created(row, o);
}

static void resource_slice_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    put_path(row, o, "spec.nodeName");
    put_path(row, o, "spec.driver");
    put_path(row, o, "spec.pool.name");
    printers_put_created(row, o);
}

static void member_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    put_path(row, o, "spec.id");
    put_path(row, o, "spec.address");
    put_path(row, o, "status.role");
    printers_put(row, json_bool(json_path(o, "status.connected"), false) ? "true" : "false");
    printers_put_created(row, o);
    put_path(row, o, "status.message");
}

static void address_pool_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put_joined(row, json_path(o, "spec.addresses"), "", "<none>");
    printers_put_bool(row, json_path(o, "spec.onRequest"), false);
    printers_put_created(row, o);
}

static void revocation_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put(row, json_path_cstr(o, "spec.user"));
    printers_put_or(row, json_path_cstr(o, "spec.issuedBefore"), "<any>");
    printers_put_or(row, json_path_cstr(o, "spec.publicKeySHA256"), "<all>");
    printers_put_created(row, o);
    printers_put(row, json_path_cstr(o, "spec.reason"));
}

static void client_certificate_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put(row, json_path_cstr(o, "spec.user"));
    printers_put_joined(row, json_path(o, "spec.groups"), "", "<none>");
    printers_put(row, json_path_cstr(o, "spec.expirationTime"));
    printers_put(row, json_path_cstr(o, "spec.requestedBy"));
    printers_put_created(row, o);
    printers_put(row, json_path_cstr(o, "spec.publicKeySHA256"));
}

static void address_group_cells(struct printers_row *row, const struct json *o)
{
    const struct json *namespaces = json_path(o, "spec.namespaceSelector");
    printers_put_name(row, o);
    printers_put_selector(row, namespaces, json_absent(namespaces) ? "<own>" : "<all>");
    printers_put_selector(row, json_path(o, "spec.podSelector"), "<all>");
    printers_put_or(row, json_path_cstr(o, "spec.port"), "<none>");
    printers_put_int(row, json_count(json_get(o, "addresses")));
    printers_put_created(row, o);
}

static void node_configuration_cells(struct printers_row *row, const struct json *o)
{
    bool current = json_path_i64(o, "status.observedGeneration", 0) == json_path_i64(o, "metadata.generation", 0);
    printers_put_name(row, o);
    printers_put_or(row, current ? json_path_cstr(o, "status.phase") : "", "Progressing");
    printers_putf(row, "%lld/%lld", (long long)json_path_i64(o, "status.updatedNodes", 0),
                  (long long)json_path_i64(o, "status.totalNodes", 0));
    printers_put_created(row, o);
    printers_put(row, json_path_cstr(o, "status.message"));
}

static void upgrade_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put(row, json_path_cstr(o, "spec.version"));
    printers_put_or(row, json_path_cstr(o, "status.phase"), "Pending");
    printers_putf(row, "%lld/%lld", (long long)json_path_i64(o, "status.upgradedNodes", 0),
                  (long long)json_path_i64(o, "status.totalNodes", 0));
    printers_put_created(row, o);
    printers_put(row, json_path_cstr(o, "status.message"));
    printers_put_or(row, json_path_cstr(o, "spec.image"), "<none>");
}

static void key_rotation_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put_joined(row, json_path(o, "spec.keys"), "", "Store");
    printers_put_bool(row, json_path(o, "spec.revokePrevious"), false);
    printers_put(row, json_path_cstr(o, "status.ca.phase"));
    printers_put_created(row, o);
    const struct json *ca = printers_condition(o, "CARotated"), *tokens = printers_condition(o, "ServiceAccountRotated");
    const bool only_tokens_wait = str_is(json_path_str(ca, "status"), "True") && str_is(json_path_str(tokens, "status"), "False");
    printers_put(row, json_path_cstr(!ca || only_tokens_wait ? tokens : ca, "message"));
}

static void notifier_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    printers_put(row, json_path_cstr(o, "spec.format"));
    printers_put(row, json_path_cstr(o, "status.phase"));
    printers_put_since(row, json_path(o, "status.lastDeliveryTime"), "<never>");
    printers_put_created(row, o);
    printers_put(row, json_path_cstr(o, "status.message"));
}

static void scheduled_scaler_cells(struct printers_row *row, const struct json *o)
{
    const struct json *target = json_path(o, "spec.scaleTargetRef"), *now = json_path(o, "status.replicas"),
                      *next = json_path(o, "status.nextReplicas");
    printers_put_name(row, o);
    printers_putf(row, "%s/%s", json_path_cstr(target, "kind"), json_path_cstr(target, "name"));
    printers_put_or(row, json_path_cstr(o, "spec.timeZone"), "UTC");
    if (json_absent(now))
        printers_put(row, "<unknown>");
    else
        printers_put_int(row, json_i64(now, 0));
    printers_put_or(row, json_path_cstr(o, "status.window"), "<none>");
    printers_put_or(row, json_path_cstr(o, "status.nextTime"), "<never>");
    if (json_absent(next))
        printers_put(row, "");
    else
        printers_put_int(row, json_i64(next, 0));
    printers_put_created(row, o);
    put_path(row, o, "status.message");
}

static void backup_cells(struct printers_row *row, const struct json *o)
{
    int64_t size = json_path_i64(o, "status.sizeBytes", -1);
    printers_put_name(row, o);
    printers_put_or(row, json_path_cstr(o, "spec.schedule"), "<once>");
    printers_put(row, json_path_bool(o, "spec.suspend", false) ? "True" : "False");
    put_path(row, o, "status.phase");
    printers_put_since(row, json_path(o, "status.time"), "<none>");
    if (size < 0)
        printers_put(row, "");
    else
        printers_putf(row, "%.1fMi", (double)size / (1024 * 1024));
    int64_t files = 0; /* that are not lost */
    for (const struct json *f = json_first(json_path(o, "status.files")); f; f = f->next)
        files += !json_get(f, "sha256") || json_get(f, "holders");
    printers_put_int(row, files);
    printers_put_or(row, json_path_cstr(o, "status.s3.phase"), "<none>");
    printers_put_created(row, o);
    put_path(row, o, json_path(o, "status.message") ? "status.message" : "status.s3.message");
}

static void volume_job_cells(struct printers_row *row, const struct json *o)
{
    const struct json *restore = json_path(o, "spec.restore");
    const bool current = json_equal(json_path(o, "status.observedGeneration"), json_path(o, "metadata.generation"));
    printers_put_name(row, o);
    put_path(row, o, "spec.type");
    put_path(row, o, "spec.nodeName");
    printers_put_or(row, json_path_cstr(restore ? restore : json_get(o, "spec"), "backupName"), "<none>");
    printers_put_or(row, json_path_cstr(o, "spec.claim.namespace"), "<none>");
    printers_put_or(row, json_path_cstr(o, "spec.claim.name"), "<none>");
    printers_put_or(row, current ? json_path_cstr(o, "status.phase") : "", "Pending");
    printers_put_created(row, o);
    put_path(row, o, "status.message");
}

static void volume_restore_cells(struct printers_row *row, const struct json *o)
{
    printers_put_name(row, o);
    put_path(row, o, "spec.backupName");
    printers_put_or(row, json_path_cstr(o, "status.phase"), "Pending");
    printers_put_or(row, json_path_cstr(o, "status.time"), "<none>");
    printers_put_created(row, o);
    put_path(row, o, "status.message");
}

static void replicated_volume_cells(struct printers_row *row, const struct json *o)
{
    CLEANUP_BUF struct buf copies = {0};
    char size[QUANTITY_TEXT];
    const struct quantity q = quantity_from_i64(json_path_i64(o, "spec.sizeBytes", 0), QUANTITY_BINARY_SI);
    quantity_format(&q, size);
    buf_init(&copies, TEXT_MOST);
    for (const struct json *c = json_first(json_path(o, "spec.copies")); c; c = c->next) {
        const char *state = "";
        for (const struct json *r = json_first(json_path(o, "status.copies")); r; r = r->next)
            if (json_equal(json_get(r, "node"), json_get(c, "node")))
                state = json_path_cstr(r, "state");
        buf_printf(&copies, "%s=%s%s", json_path_cstr(c, "node"), state[0] ? state : "Unknown", c->next ? "," : "");
    }
    printers_put_name(row, o);
    printers_putf(row, "%s/%s", json_path_cstr(o, "spec.claim.namespace"), json_path_cstr(o, "spec.claim.name"));
    printers_put_or(row, json_path_cstr(o, "status.phase"), "Unknown");
    printers_put_or(row, json_path_cstr(o, "status.primary"), "<none>");
    printers_put_buf(row, &copies, "<none>");
    printers_put(row, size);
    printers_put_created(row, o);
    put_path(row, o, "status.message");
}

#define ADMISSION       "admissionregistration.k8s.io"
#define NETWORKING      "networking.k8s.io"
#define RBAC            "rbac.authorization.k8s.io"
#define STORAGE         "storage.k8s.io"
#define BINDING_COLUMNS "Name|Role|Age|Users+|Groups+|ServiceAccounts+"

const struct printers_kind printers_others[] = {
    {"", "persistentvolumes",
     "Name|Capacity|Access Modes|Reclaim "
     "Policy|Status|Claim|StorageClass|VolumeAttributesClass|Reason|Age|"
     "VolumeMode+",
     volume_cells},
    {"", "persistentvolumeclaims",
     "Name|Status|Volume|Capacity|Access Modes|StorageClass|VolumeAttributesClass|Age|VolumeMode+",
     claim_cells},
    {STORAGE, "storageclasses",
     "Name|Provisioner|ReclaimPolicy|VolumeBindingMode|AllowVolumeExpansion|Age",
     storage_class_cells},
    {STORAGE, "volumeattachments", "Name|Attacher|PV|Node|?Attached|Age", attachment_cells},
    {STORAGE, "csidrivers",
     "Name|?AttachRequired|?PodInfoOnMount|?StorageCapacity|TokenRequests|?RequiresRepublish|Modes|Age",
     csi_driver_cells},
    {STORAGE, "csinodes", "Name|#Drivers|Age", csi_node_cells},
    {STORAGE, "csistoragecapacities", "Name|@Created At", created_at_cells},
    {STORAGE, "volumeattributesclasses", "Name|DriverName|Age", attributes_class_cells},
    {NETWORKING, "ingresses", "Name|Class|Hosts|Address|Ports|Age", ingress_cells},
    {NETWORKING, "ingressclasses", "Name|Controller|Parameters|Age", ingress_class_cells},
    {NETWORKING, "networkpolicies", "Name|Pod-Selector|Age", network_policy_cells},
    {NETWORKING, "ipaddresses", "Name|ParentRef|Age", ip_address_cells},
    {NETWORKING, "servicecidrs", "Name|CIDRs|Age", service_cidr_cells},
    {"policy", "poddisruptionbudgets",
     "Name|Min Available|Max Unavailable|#Allowed Disruptions|Age", disruption_budget_cells},
    {"scheduling.k8s.io", "priorityclasses", "Name|#Value|?Global-Default|Age|PreemptionPolicy",
     priority_class_cells},
    {"node.k8s.io", "runtimeclasses", "Name|Handler|Age", runtime_class_cells},
    {"autoscaling", "horizontalpodautoscalers",
     "Name|Reference|Targets|MinPods|MaxPods|Replicas|Age", autoscaler_cells},
    {RBAC, "rolebindings", BINDING_COLUMNS, binding_cells},
    {RBAC, "clusterrolebindings", BINDING_COLUMNS, binding_cells},
    {RBAC, "roles", "Name|@Created At", created_at_cells},
    {RBAC, "clusterroles", "Name|@Created At", created_at_cells},
    {"certificates.k8s.io", "certificatesigningrequests",
     "Name|Age|SignerName|Requestor|RequestedDuration|Condition", signing_request_cells},
    {"coordination.k8s.io", "leases", "Name|Holder|Age", lease_cells},
    {ADMISSION, "mutatingwebhookconfigurations", "Name|#Webhooks|Age", webhooks_cells},
    {ADMISSION, "validatingwebhookconfigurations", "Name|#Webhooks|Age", webhooks_cells},
    {ADMISSION, "validatingadmissionpolicies", "Name|#Validations|ParamKind|Age",
     admission_policy_cells},
    {ADMISSION, "validatingadmissionpolicybindings", "Name|PolicyName|ParamRef|Age",
     admission_binding_cells},
    {"apiextensions.k8s.io", "customresourcedefinitions", "Name|@Created At", created_at_cells},
    {"apiregistration.k8s.io", "apiservices", "Name|Service|Available|Age", api_service_cells},
    {"flowcontrol.apiserver.k8s.io", "flowschemas",
     "Name|PriorityLevel|MatchingPrecedence|DistinguisherMethod|Age|MissingPL", flow_schema_cells},
    {"flowcontrol.apiserver.k8s.io", "prioritylevelconfigurations",
     "Name|Type|NominalConcurrencyShares|Queues|HandSize|QueueLengthLimit|Age",
     priority_level_cells},
    {"machine.keelson.dev", "backups", "Name|Schedule|Suspend|Phase|Last|Size|#Files|Upload|Age|Message+", backup_cells},
    {"machine.keelson.dev", "volumejobs", "Name|Type|Node|Backup|Claim Namespace|Claim|Phase|Age|Message", volume_job_cells},
    {"machine.keelson.dev", "volumerestores", "Name|Backup|Phase|As Of|Age|Message", volume_restore_cells},
    {"machine.keelson.dev", "replicatedvolumes", "Name|Claim|Phase|Primary|Copies|Size|Age|Message+", replicated_volume_cells},
    {"machine.keelson.dev", "addressgroups", "Name|Namespaces|Pods|Port|Addresses|Age", address_group_cells},
    {"machine.keelson.dev", "certificaterevocations", "Name|User|Issued Before|Key|Age|Reason", revocation_cells},
    {"machine.keelson.dev", "clientcertificates", "Name|User|Groups|Expires|Requested By|Age|Key+", client_certificate_cells},
    {"machine.keelson.dev", "addresspools", "Name|Addresses|On Request|Age", address_pool_cells},
    {"machine.keelson.dev", "nodeconfigurations", "Name|Phase|Updated|Age|Message", node_configuration_cells},
    {"machine.keelson.dev", "upgrades", "Name|Version|Phase|Upgraded|Age|Message|Image+", upgrade_cells},
    {"machine.keelson.dev", "keyrotations", "Name|Keys|Revoke|CA|Age|Message", key_rotation_cells},
    {"machine.keelson.dev", "notifiers", "Name|Format|Phase|Last|Age|Message", notifier_cells},
    {"machine.keelson.dev", "scheduledscalers",
     "Name|Target|Time Zone|Replicas|Window|Next|Next Replicas|Age|Message+", scheduled_scaler_cells},
    {"machine.keelson.dev", "members", "Name|ID|Address|Role|Connected|Age|Message+", member_cells},
    {"machine.keelson.dev", "nodemachines",
     "Name|Version|Platform|#CPUs|Memory|Clock|Temp|#Restarts|Request|Booted|Product+|Serial+|Firmware+|Disks+|Interfaces+|Last Error+",
     printers_node_machine_cells},
    {"resource.k8s.io", "resourceclaims", "Name|State|Age", resource_claim_cells},
    {"resource.k8s.io", "resourceslices", "Name|Node|Driver|Pool|Age", resource_slice_cells},
    {NULL, NULL, NULL, NULL},
};
