/* See features.h. */
#include "cmd/envtest/features.h"

#include "cmd/envtest/flags.h"
#include "kube/schema/schema.h"

#define FIXED PLUGIN__COUNT

/* Upstream's names and defaults. */
static const struct plugin {
    const char *name;
    enum api_plugin id;
    bool on;
} plugins[] = {
    {"AlwaysAdmit", FIXED, true},
    {"CertificateApproval", FIXED, true},
    {"CertificateSigning", FIXED, true},
    {"CertificateSubjectRestriction", FIXED, true},
    {"ClusterTrustBundleAttest", FIXED, true},
    {"NodeDeclaredFeatureValidator", FIXED, true},
    {"PodResizeValidator", FIXED, true},
    {"AlwaysDeny", FIXED, false},
    {"AlwaysPullImages", FIXED, false},
    {"DenyServiceExternalIPs", FIXED, false},
    {"EventRateLimit", FIXED, false},
    {"ExtendedResourceToleration", FIXED, false},
    {"ImagePolicyWebhook", FIXED, false},
    {"LimitPodHardAntiAffinityTopology", FIXED, false},
    {"NamespaceAutoProvision", FIXED, false},
    {"NamespaceExists", FIXED, false},
    {"PodNodeSelector", FIXED, false},
    {"PodTolerationRestriction", FIXED, false},
    {"DefaultIngressClass", PLUGIN_DEFAULT_INGRESS_CLASS, true},
    {"DefaultStorageClass", PLUGIN_DEFAULT_STORAGE_CLASS, true},
    {"DefaultTolerationSeconds", PLUGIN_DEFAULT_TOLERATIONS, true},
    {"LimitRanger", PLUGIN_LIMIT_RANGER, true},
    {"MutatingAdmissionPolicy", PLUGIN_MUTATING_POLICY, true},
    {"MutatingAdmissionWebhook", PLUGIN_MUTATING_WEBHOOK, true},
    {"NamespaceLifecycle", PLUGIN_NAMESPACE_LIFECYCLE, true},
    {"NodeRestriction", PLUGIN_NODE_RESTRICTION, false},
    {"OwnerReferencesPermissionEnforcement", PLUGIN_OWNER_REFERENCES, false},
    {"PersistentVolumeClaimResize", PLUGIN_CLAIM_RESIZE, true},
    {"PodSecurity", PLUGIN_POD_SECURITY, true},
    {"PodTopologyLabels", PLUGIN_TOPOLOGY_LABELS, true},
    {"Priority", PLUGIN_PRIORITY, true},
    {"ResourceQuota", PLUGIN_RESOURCE_QUOTA, true},
    {"RuntimeClass", PLUGIN_RUNTIME_CLASS, true},
    {"ServiceAccount", PLUGIN_SERVICE_ACCOUNT, true},
    {"StorageObjectInUseProtection", PLUGIN_STORAGE_PROTECTION, true},
    {"TaintNodesByCondition", PLUGIN_TAINT_NODES, true},
    {"ValidatingAdmissionPolicy", PLUGIN_VALIDATING_POLICY, true},
    {"ValidatingAdmissionWebhook", PLUGIN_VALIDATING_WEBHOOK, true},
};
#define PLUGINS_END (plugins + sizeof plugins / sizeof plugins[0])

/* Those of tests/golden/feature-gates.tsv whose state is not "no". */
static const char *const gates_on[] = {
    "APIListChunking APIPriorityAndFairness AdmissionWebhookMatchConditions",
    "AggregatedDiscoveryEndpoint AllowParsingUserUIDFromCertAuth",
    "AnonymousAuthConfigurableEndpoints AnyVolumeDataSource AppArmor AppArmorFields",
    "AuthorizeNodeWithSelectors AuthorizePodWebsocketUpgradeCreatePermission",
    "AuthorizeWithSelectors BtreeWatchCache CPUCFSQuotaPeriod CPUManagerPolicyOptions",
    "CRDObservedGenerationTracking CRDValidationRatcheting CSINodeExpandSecret",
    "CSIServiceAccountTokenSecrets ClearingNominatedNodeNameAfterBinding CloudDualStackNodeIPs",
    "ClusterTrustBundle ClusterTrustBundleProjection ComponentFlagz ComponentSLIs",
    "ComponentStatusz ConcurrentWatchObjectDecode ConsistentListFromCache",
    "ConstrainedImpersonation ContainerRestartRules ContextualLogging CronJobsScheduledAnnotation",
    "CustomResourceFieldSelectors CustomResourceValidationExpressions DRAAdminAccess",
    "DRAConsumableCapacity DRADeviceBindingConditions DRADeviceTaintRules DRADeviceTaints",
    "DRAExtendedResource DRAFractionalCapacityRange DRAPartitionableDevices DRAPrioritizedList",
    "DRAResourceClaimDeviceStatus DRAResourceClaimGranularStatusAuthorization",
    "DRASchedulerFilterTimeout DeclarativeValidation DeclarativeValidationBeta",
    "DeploymentReplicaSetTerminatingReplicas DetectCacheInconsistency DevicePluginCDIDevices",
    "DisableAllocatorDualWrite DisableCloudProviders DisableKubeletCloudCredentialProviders",
    "DynamicResourceAllocation ElasticIndexedJob EnvFiles EtcdRangeStream",
    "ExcludeAdmissionWebhookVirtualResources ExtendWebSocketsToKubelet HPAConfigurableTolerance",
    "HPAContainerMetrics HPAGeneration HPAOptimizedSelectorStore HPAScaleToZero",
    "HonorPVReclaimPolicy HostnameOverride HugepageAwareEviction ImageMaximumGCAge ImageVolume",
    "InPlacePodLevelResourcesVerticalScaling InPlacePodVerticalScaling",
    "InPlacePodVerticalScalingInitContainers JobBackoffLimitPerIndex JobManagedBy",
    "JobPodFailurePolicy JobPodReplacementPolicy JobReadyPods JobSuccessPolicy",
    "KubeProxyDrainingTerminatingNodes KubeletCgroupDriverFromCRI KubeletCrashLoopBackOffMax",
    "KubeletEnsureSecretPulledImages KubeletFineGrainedAuthz KubeletInUserNamespace KubeletPSI",
    "KubeletPodResourcesDynamicResources KubeletPodResourcesGet LegacyServiceAccountTokenCleanUp",
    "ListFromCacheSnapshot LoadBalancerIPMode LogarithmicScaleDown MatchLabelKeysInPodAffinity",
    "MatchLabelKeysInPodTopologySpreadSelectorMerge MaxUnavailableStatefulSet MemoryManager",
    "MemoryQoS MinDomainsInPodTopologySpread MultiCIDRServiceAllocator",
    "MutableCSINodeAllocatableCount MutablePodResourcesForSuspendedJobs",
    "MutableSchedulingDirectivesForSuspendedJobs MutatingAdmissionPolicy NFTablesNetlink",
    "NFTablesProxyMode NewVolumeManagerReconstruction NodeControllerLeaseCircuitBreaker",
    "NodeDeclaredFeatures NodeInclusionPolicyInPodTopologySpread NodeLogQuery NodeSwap",
    "NominatedNodeNameForExpectation OpportunisticBatching OrderedNamespaceDeletion",
    "PDBUnhealthyPodEvictionPolicy PLEGOnDemandRelist PersistentVolumeClaimUnusedSinceTime",
    "PersistentVolumeLastPhaseTransitionTime PodCertificateRequest PodDisruptionConditions",
    "PodHostIPs PodIndexLabel PodLevelResources PodLevelResourcesFixDefaulting",
    "PodLevelResourcesFixKubeletQOSClass PodLifecycleSleepAction PodLifecycleSleepActionAllowZero",
    "PodObservedGenerationTracking PodReadyToStartContainersCondition PodSchedulingReadiness",
    "PodTopologyLabelsAdmission PortForwardWebsockets PreferSameTrafficDistribution",
    "PreventStaticPodAPIReferences ProbeHostPodSecurityStandards ProcMountType ReadWriteOncePod",
    "RecoverVolumeExpansionFailure RecursiveReadOnlyMounts RelaxedDNSSearchValidation",
    "RelaxedEnvironmentVariableValidation RelaxedServiceNameValidation ReloadKubeletClientCAFile",
    "ReloadKubeletServerCertificateFile RemoteRequestHeaderUID ResilientWatchCacheInitialization",
    "ResourceHealthStatus ResourceHealthStatusMessage RestartAllContainersOnContainerExits",
    "RetryGenerateName SchedulerAsyncPreemption SchedulerPopFromBackoffQ SchedulerQueueingHints",
    "SeparateTaintEvictionController ServiceAccountNodeAudienceRestriction ServiceAccountTokenJTI",
    "ServiceAccountTokenNodeBinding ServiceAccountTokenNodeBindingValidation",
    "ServiceAccountTokenPodNodeInfo ServiceNodePortStaticSubrange ServiceTrafficDistribution",
    "SidecarContainers SizeBasedListCostEstimate SizeMemoryBackedVolumes",
    "StableLoadBalancerNodeSet StaleControllerConsistencyDaemonSet StaleControllerConsistencyHPA",
    "StaleControllerConsistencyJob StaleControllerConsistencyReplicaSet",
    "StaleControllerConsistencyStatefulSet StatefulSetAutoDeletePVC StatefulSetStartOrdinal",
    "StorageCapacityScoring StorageVersionMigrator StreamingCollectionEncodingToJSON",
    "StreamingCollectionEncodingToProtobuf StrictCostEnforcementForVAP",
    "StrictCostEnforcementForWebhooks StrictIPCIDRValidation",
    "StructuredAuthenticationConfiguration StructuredAuthenticationConfigurationEgressSelector",
    "StructuredAuthorizationConfiguration SupplementalGroupsPolicy SystemdWatchdog",
    "TokenRequestServiceAccountUIDValidation TopologyAwareHints",
    "TranslateStreamCloseWebsocketRequests UnauthenticatedHTTP2DOSMitigation",
    "UserNamespacesSupport ValidatingAdmissionPolicy VolumeAttributesClass VolumeLimitScaling",
    "WatchCacheInitializationPostStartHook WatchList WatchListCompression",
    "WebhookRoundTripLoadBalancing WinDSR WinOverlay WindowsGracefulNodeShutdown",
    "ZeroLimitedNominalConcurrencyShares",
};

static bool list_has(const struct json *list, struct str name)
{
    for (const struct json *j = json_first(list); j; j = j->next)
        if (str_eq(json_str(j), name))
            return true;
    return false;
}

static int switch_plugins(const struct json *flags, const char *flag, bool on,
                          struct api_envtest *api, struct err *err)
{
    for (const struct json *j = json_first(json_get(flags, flag)); j; j = j->next) {
        const struct plugin *p = plugins;
        while (p < PLUGINS_END && !str_is(json_str(j), p->name))
            p++;
        if (p == PLUGINS_END)
            return err_set(err, E_INVALID, "--%s: the plugin %s is unknown", flag, json_cstr(j));
        if (p->id == FIXED && p->on != on)
            return err_set(err, E_INVALID, "--%s: Keelson cannot turn %s %s", flag, p->name,
                           on ? "on" : "off");
        if (on && list_has(json_get(flags, "disable-admission-plugins"), json_str(j)))
            return err_set(err, E_INVALID, "--%s: %s is also in --disable-admission-plugins", flag,
                           p->name);
        if (p->id != FIXED)
            api->plugins[p->id] = on;
    }
    return 0;
}

static int read_authorizers(const struct json *flags, struct api_envtest *api, struct err *err)
{
    const struct json *modes = json_get(flags, "authorization-mode");
    for (const struct json *j = json_first(modes); j; j = j->next)
        if (!str_is(json_str(j), "RBAC") && !str_is(json_str(j), "Node") &&
            !str_is(json_str(j), "AlwaysAllow"))
            return err_set(
                err, E_INVALID,
                "--authorization-mode: Keelson supports RBAC, Node and AlwaysAllow, not %s",
                json_cstr(j));
    api->always_allow = !modes || list_has(modes, STR("AlwaysAllow"));
    api->node_authorizer = list_has(modes, STR("Node"));
    if (!api->always_allow && !list_has(modes, STR("RBAC")))
        return err_set(err, E_INVALID,
                       "--authorization-mode: Keelson supports Node only together with RBAC");
    return 0;
}

/* NAME, or NAME=BOOL. */
static bool split_switch(struct str text, struct str *ret_name, bool *ret_on)
{
    *ret_on = true;
    str_split(&text, '=', ret_name);
    *ret_name = str_trim(*ret_name);
    return !text.n || flags_parse_bool(str_trim(text), ret_on);
}

static bool gate_is_on(struct str name)
{
    struct str word;
    for (size_t i = 0; i < sizeof gates_on / sizeof gates_on[0]; i++)
        for (struct str rest = str_of(gates_on[i]); str_split(&rest, ' ', &word);)
            if (str_eq(word, name))
                return true;
    return false;
}

static int check_gates(const struct json *flags, struct err *err)
{
    for (const struct json *j = json_first(json_get(flags, "feature-gates")); j; j = j->next) {
        struct str text = json_str(j), name;
        bool on;
        if (str_starts(text, STR("kube:")))
            str_split(&text, ':', &name);
        if (!split_switch(text, &name, &on) || !(on ? gate_is_on(name) : str_is(name, "AllAlpha")))
            return err_set(
                err, E_INVALID,
                "--feature-gates: %s is not supported: Keelson's gates cannot be changed",
                json_cstr(j));
    }
    return 0;
}

static bool is_built_in(struct str group, struct str version)
{
    for (size_t i = 0; i < schema_group_version_count(); i++)
        if (str_is(group, schema_group_version_at(i).group) &&
            str_is(version, schema_group_version_at(i).version))
            return true;
    return false;
}

/* Upstream's groups are served in their stable versions only. */
static bool switch_version(struct arena *a, struct json *hidden, struct str name, bool on)
{
    struct str rest = name, group, version;
    if (str_is(name, "api/ga") || str_is(name, "api/v1") || str_is(name, "v1"))
        return on;
    if (str_is(name, "api/alpha") || str_is(name, "api/beta"))
        return !on;
    if (!str_split(&rest, '/', &group) || !str_split(&rest, '/', &version) || !group.n ||
        str_is(group, "api"))
        return false;
    if (str_find(version, STR("alpha")) >= 0 || str_find(version, STR("beta")) >= 0 ||
        !is_built_in(group, version))
        return !on;
    if (!on && !rest.p)
        json_set_key(a, hidden, arena_str(a, name), json_new_bool(a, true));
    return on || !rest.p;
}

static int read_versions(struct arena *a, const struct json *flags, struct api_envtest *api,
                         struct err *err)
{
    struct json *hidden = json_new(a, JSON_OBJECT);
    for (const struct json *j = json_first(json_get(flags, "runtime-config")); j; j = j->next) {
        struct str name;
        bool on;
        if (!split_switch(json_str(j), &name, &on) || !switch_version(a, hidden, name, on))
            return err_set(err, E_INVALID,
                           "--runtime-config: %s is not supported: Keelson has no alpha or beta "
                           "APIs, and turns off "
                           "only a whole GROUP/VERSION",
                           json_cstr(j));
    }
    api->hidden_versions = hidden;
    return 0;
}

int envtest_features_read(struct arena *a, const struct json *flags, struct api_envtest *api,
                          struct err *err)
{
    for (const struct plugin *p = plugins; p < PLUGINS_END; p++)
        if (p->id != FIXED)
            api->plugins[p->id] = p->on;
    int rc = switch_plugins(flags, "enable-admission-plugins", true, api, err);
    rc = rc ? rc : switch_plugins(flags, "disable-admission-plugins", false, api, err);
    rc = rc ? rc : read_authorizers(flags, api, err);
    rc = rc ? rc : check_gates(flags, err);
    return rc ? rc : read_versions(a, flags, api, err);
}
