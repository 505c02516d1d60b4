/* Metric families of nodes, networking, storage and namespaces, and the table of kinds. See
 * state.h. */
#include "controlplane/api/metrics/state.h"

#define INFO(labels) FAMILY("info", state_info, "", labels)
#define CONDITIONS                                                                            \
    FAMILY("status_condition", state_one_of, "status", "condition=type", "status.conditions", \
           "status" STATE_TRUTH)
#define DELETION FAMILY("deletion_timestamp", state_time, "metadata.deletionTimestamp")

static void role(const struct state_item *at, const struct json *key)
{
    struct str prefix = STR("node-role.kubernetes.io/");
    if (str_starts(json_str(key), prefix))
        state_sample_with(at, "role", str_of(json_cstr(key) + prefix.n), 1);
}

static const struct state_family nodes[] = {
    INFO("kernel_version=status.nodeInfo.kernelVersion os_image=status.nodeInfo.osImage "
         "container_runtime_version=status.nodeInfo.containerRuntimeVersion "
         "kubelet_version=status.nodeInfo.kubeletVersion kubeproxy_version='deprecated "
         "provider_id=spec.providerID pod_cidr=spec.podCIDR system_uuid=status.nodeInfo.systemUUID "
         "internal_ip=status.addresses.?InternalIP.address"),
    DELETION,
    CONDITIONS,
    FAMILY("role", role, "@", NULL, "metadata.labels"),
    FAMILY("spec_unschedulable", state_count, "spec.unschedulable"),
    FAMILY("spec_taint", state_info, "", "key=key value=value effect=effect", "spec.taints"),
    FAMILY("status_capacity", state_resource, "", NULL, "status.capacity"),
    FAMILY("status_allocatable", state_resource, "", NULL, "status.allocatable"),
    FAMILY("status_addresses", state_info, "", "type=type address=address", "status.addresses"),
    {0},
};

static const struct state_family namespaces[] = {
    CONDITIONS,
    FAMILY("status_phase", state_one_of, "status.phase", .states = "phase Active Terminating"),
    {0},
};

static const struct state_family quotas[] = {
    FAMILY("", state_number, "", "resource=@ type='hard", "status.hard"),
    FAMILY("", state_number, "", "resource=@ type='used", "status.used"),
    {0},
};

#define LIMIT(name) \
    FAMILY("", state_number, "", "resource=@ type=<type constraint='" name, "spec.limits " name)

static const struct state_family limit_ranges[] = {
    LIMIT("min"),
    LIMIT("max"),
    LIMIT("default"),
    LIMIT("defaultRequest"),
    LIMIT("maxLimitRequestRatio"),
    {0},
};

static const struct state_family only_info[] = {INFO(NULL), {0}};

static const struct state_family secrets[] = {
    INFO(NULL),
    FAMILY("type", state_info, "", "type=type"),
    FAMILY("owner", state_owners, "metadata.ownerReferences"),
    {0},
};

static const struct state_family services[] = {
    INFO("cluster_ip=spec.clusterIP external_name=spec.externalName "
         "load_balancer_ip=spec.loadBalancerIP external_traffic_policy=spec.externalTrafficPolicy"),
    FAMILY("spec_type", state_info, "", "type=spec.type"),
    FAMILY("spec_external_ip", state_info, "", "external_ip=", "spec.externalIPs"),
    FAMILY("status_load_balancer_ingress", state_info, "", "ip=ip hostname=hostname",
           "status.loadBalancer.ingress"),
    {0},
};

/* Addresses times ports can be millions in one object: an EndpointSlice's bound holds. */
enum { ADDRESS_PORTS_MAX = 100 };

static void on_each_port(const struct state_item *at, const struct json *ports)
{
    struct object_scan *s = at->object_scan;
    size_t before = buf_len(&s->labels);
    if (!json_count(ports))
        state_sample(at, 1);
    const struct json *p = json_first(ports);
    for (int i = 0; p && i < ADDRESS_PORTS_MAX; p = p->next, i++) {
        const char *number = arena_printf(&s->scratch, "%d", (int)json_path_i64(p, "port", 0));
        object_scan_label(s, STR("port_protocol"), json_path_str(p, "protocol"));
        object_scan_label(s, STR("port_number"), str_of(number));
        state_sample_with(at, "port_name", json_path_str(p, "name"), 1);
        buf_truncate(&s->labels, before);
    }
}

/* How many series on_each_port leaves out, if any. */
static void on_omitted_ports(const struct state_item *at, const struct json *subsets)
{
    double omitted = 0;
    for (const struct json *s = json_first(subsets); s; s = s->next) {
        const double ports = json_count(json_get(s, "ports"));
        const double addresses =
            json_count(json_get(s, "addresses")) + json_count(json_get(s, "notReadyAddresses"));
        if (ports > ADDRESS_PORTS_MAX)
            omitted += addresses * (ports - ADDRESS_PORTS_MAX);
    }
    if (omitted > 0)
        state_sample(at, omitted);
}

static const struct state_family endpoints[] = {
    INFO(NULL),
    FAMILY("address", on_each_port, "<ports", "ip=ip ready='true", "subsets addresses"),
    FAMILY("address", on_each_port, "<ports", "ip=ip ready='false", "subsets notReadyAddresses"),
    FAMILY("address_omitted", on_omitted_ports, "subsets"),
    FAMILY("ports", state_info, "", "port_name=name port_protocol=protocol port_number=port",
           "subsets ports"),
    {0},
};

static const struct state_family ingresses[] = {
    INFO("ingressclass=spec.ingressClassName|metadata.annotations.:kubernetes.io/"
         "ingress.class|'_default"),
    FAMILY("path", state_info, "",
           "host=<host path=path path_type=pathType service_name?=backend.service.name "
           "service_port?=backend.service.port.number|backend.service.port.name "
           "resource_api_group?=backend.resource.apiGroup resource_kind?=backend.resource.kind "
           "resource_name?=backend.resource.name",
           "spec.rules http.paths"),
    FAMILY("tls", state_info, "", "tls_host= secret=<secretName", "spec.tls hosts"),
    {0},
};

static const struct state_family volumes[] = {
    INFO("storageclass=spec.storageClassName reclaim_policy=spec.persistentVolumeReclaimPolicy "
         "gce_persistent_disk_name?=spec.gcePersistentDisk.pdName "
         "ebs_volume_id?=spec.awsElasticBlockStore.volumeID "
         "azure_disk_name?=spec.azureDisk.diskName fc_wwids?=spec.fc.wwids fc_lun?=spec.fc.lun "
         "fc_target_wwns?=spec.fc.targetWWNs iscsi_target_portal?=spec.iscsi.targetPortal "
         "iscsi_iqn?=spec.iscsi.iqn iscsi_lun?=spec.iscsi.lun "
         "iscsi_initiator_name?=spec.iscsi.initiatorName nfs_server?=spec.nfs.server "
         "nfs_path?=spec.nfs.path csi_driver?=spec.csi.driver "
         "csi_volume_handle?=spec.csi.volumeHandle local_path?=spec.local.path "
         "local_fs?=spec.local.fsType host_path?=spec.hostPath.path "
         "host_path_type?=spec.hostPath.type"),
    DELETION,
    FAMILY("capacity_bytes", state_count, "spec.capacity.storage"),
    FAMILY("claim_ref", state_info, "spec.claimRef",
           "name=spec.claimRef.name claim_namespace=spec.claimRef.namespace"),
    FAMILY("volume_mode", state_info, "", "volumemode=spec.volumeMode"),
    FAMILY("status_phase", state_one_of, "status.phase",
           .states = "phase Pending Available Bound Released Failed"),
    {0},
};

static const struct state_family claims[] = {
    INFO(
        "storageclass=spec.storageClassName volumename=spec.volumeName volumemode=spec.volumeMode"),
    DELETION,
    CONDITIONS,
    FAMILY("access_mode", state_info, "", "access_mode=", "spec.accessModes"),
    FAMILY("resource_requests_storage_bytes", state_number, "spec.resources.requests.storage"),
    FAMILY("status_phase", state_one_of, "status.phase", .states = "phase Lost Bound Pending"),
    {0},
};

static const struct state_family storage_classes[] = {
    INFO("provisioner=provisioner reclaim_policy=reclaimPolicy "
         "volume_binding_mode=volumeBindingMode"),
    {0},
};

static const struct state_family attachments[] = {
    INFO("attacher=spec.attacher node=spec.nodeName"),
    FAMILY("status_attached", state_count, "status.attached"),
    FAMILY("spec_source_persistentvolume", state_info, "spec.source.persistentVolumeName",
           "volumename=spec.source.persistentVolumeName"),
    {0},
};

static void decoded_length(const struct state_item *at, const struct json *base64)
{
    size_t bytes = strcspn(json_cstr(base64), "=") * 3 / 4;
    state_sample(at, (double)bytes);
}

static const struct state_family signing_requests[] = {
    FAMILY("condition", state_has, "status.conditions.?Approved", "condition='approved"),
    FAMILY("condition", state_has, "status.conditions.?Denied", "condition='denied"),
    FAMILY("condition", state_has, "status.conditions.?Failed", "condition='failed"),
    FAMILY("cert_length", decoded_length, "status.certificate"),
    {0},
};

static const struct state_family leases[] = {
    FAMILY("owner", state_info, "",
           "owner_kind=metadata.ownerReferences.0.kind owner_name=metadata.ownerReferences.0.name "
           "lease_holder=spec.holderIdentity"),
    FAMILY("renew_time", state_time, "spec.renewTime"),
    {0},
};

const struct state_kind state_kinds[] = {
    {"/certificates.k8s.io/certificatesigningrequests", "certificatesigningrequest",
     signing_requests, "certificatesigningrequest=metadata.name signer_name=spec.signerName"},
    {"/core/configmaps", "configmap", only_info, NULL},
    {"/batch/cronjobs", "cronjob", state_cron_jobs, NULL},
    {"/apps/daemonsets", "daemonset", state_daemon_sets, NULL},
    {"/apps/deployments", "deployment", state_deployments, NULL},
    {"/core/endpoints", "endpoint", endpoints, NULL},
    {"/autoscaling/horizontalpodautoscalers", "horizontalpodautoscaler", state_autoscalers, NULL},
    {"/networking.k8s.io/ingresses", "ingress", ingresses, NULL},
    {"/batch/jobs", "job", state_jobs, "job_name=metadata.name"},
    {"/coordination.k8s.io/leases", "lease", leases, NULL},
    {"/core/limitranges", "limitrange", limit_ranges, NULL},
    {"/core/namespaces", "namespace", namespaces, NULL},
    {"/core/nodes", "node", nodes, NULL},
    {"/core/persistentvolumeclaims", "persistentvolumeclaim", claims, NULL},
    {"/core/persistentvolumes", "persistentvolume", volumes, NULL},
    {"/policy/poddisruptionbudgets", "poddisruptionbudget", state_budgets, NULL},
    {"/core/pods", "pod", state_pods, "pod=metadata.name uid=metadata.uid"},
    {"/apps/replicasets", "replicaset", state_replica_sets, NULL},
    {"/core/replicationcontrollers", "replicationcontroller", state_replication_controllers, NULL},
    {"/core/resourcequotas", "resourcequota", quotas, NULL},
    {"/core/secrets", "secret", secrets, NULL},
    {"/core/services", "service", services, "service=metadata.name uid=metadata.uid"},
    {"/apps/statefulsets", "statefulset", state_stateful_sets, NULL},
    {"/storage.k8s.io/storageclasses", "storageclass", storage_classes, NULL},
    {"/storage.k8s.io/volumeattachments", "volumeattachment", attachments, NULL},
    {0},
};
