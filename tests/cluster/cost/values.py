"""What the schema does not say about valid values. Keys are regular expressions for TYPE or TYPE.FIELD; the first match counts.

In a template, <i> is the element's number, <previous> the one before, <ip> an address of its own and "<n>" an integer."""

import functools
import re
from typing import Any, NamedTuple

from api_client import Object


class Text(NamedTuple):
    """A string that grows by one unit for each element."""
    unit: str
    separator: str = ""
    prefix: str = ""
    suffix: str = ""


def lookup(table: Object, name: str) -> Any:
    return next((value for pattern, value in table.items() if re.fullmatch(pattern, name)), None)


@functools.cache
def is_alternative(key: str) -> bool:
    return any(re.fullmatch(names, key) for names in ALTERNATIVES)


@functools.cache
def exclude_each_other(a: str, b: str) -> bool:
    return any(re.fullmatch(names, a) and re.fullmatch(names, b) for names in ALTERNATIVES)


SET_BY_THE_SERVER = r"^(apiVersion|kind)$|metadata\.(name|namespace|uid|resourceVersion|selfLink|\w+Timestamp)$"
# Controllers copy or compare these, so they grow in each kind although their types are shared.
IN_EVERY_KIND = r"metadata(\.labels|\.annotations)?$|emplate\.spec(\.containers(\.env)?|\.volumes)?$|^spec$|^status$"
SHARED_TYPES = {"ObjectMeta", "PodSpec", "Container", "JobSpec", "JSONSchemaProps", "PersistentVolumeSpec", "ResourceClaimSpec"}
UNIONS = {"Volume", "VolumeProjection", "EnvVar", "EnvFromSource", "NetworkPolicyPeer", "MetricSpec", "MetricStatus", "filters", "listeners"}
DISCRIMINATORS = {"metrics": "type", "currentMetrics": "type", "filters": "type", "mutations": "patchType", "subjects": "kind"}
UNION_TYPES = {"cors": "CORS", "urlRewrite": "URLRewrite", "jsonPatch": "JSONPatch"}  # otherwise the member's name, capitalized
VOLUMES = ("awsElasticBlockStore|azureDisk|azureFile|cephfs|cinder|csi|fc|flexVolume|flocker|gcePersistentDisk|glusterfs|hostPath|"
           "iscsi|local|nfs|photonPersistentDisk|portworxVolume|quobyte|rbd|scaleIO|storageos|vsphereVolume")
ALTERNATIVES = (VOLUMES, "exec|httpGet|tcpSocket|grpc|sleep", "value|valueFrom", "configMapRef|secretRef", "fieldRef|resourceFieldRef",
                "ipBlock|podSelector", "ipBlock|namespaceSelector", "url|service", "service|resource", "exactly|firstAvailable",
                "configMap|secret|downwardAPI|serviceAccountToken|clusterTrustBundle|podCertificate", "onExitCodes|onPodConditions",
                "resource|pods|object|external|containerResource", "applyConfiguration|jsonPatch", "devices|sharedCounters",
                "nonResourceURLs|resources", "nonResourceURLs|apiGroups", "persistentVolumeName|inlineVolumeSpec",
                "resourceClaimName|resourceClaimTemplateName", "resourceAttributes|nonResourceAttributes", "user|group|serviceAccount",
                "minAvailable|maxUnavailable", "caCertificateRefs|wellKnownCACertificates",
                "requestMirror|(request|response)HeaderModifier|requestRedirect|urlRewrite|cors|extensionRef")

LETTERS = Text("a" * 32)
TEXTS = {
    r"(MatchCondition|Validation|Variable|CELDeviceSelector)\.expression|ValidationRule\.rule": Text("<n>", ",", "1 in [", "]"),
    r".*\.(message|value)Expression": Text("a" * 16, "", "'", "'"),
    r"ApplyConfiguration\.expression": Text("'n<i>':''", ",", "Object{metadata: Object.metadata{labels: {", "}}}"),
    r".*\.schedule": Text("1-59", ",", "", " 0 1 1 *"),
    r".*\.pattern": Text("n<i>", "|"),
    r".*\.(completed|failed|succeeded)Indexes": Text("<n>", ","),
    r".*\.url": Text("a" * 32, "/", "https://127.0.0.1:1/"),
    r".*\.jsonPath": Text(".n<i>"),
    r"(HTTP\w+|HostPathVolumeSource|NFSVolumeSource|ServiceReference)\.path|.*\.mountPath|path\.value": Text("/n<i>"),
    r".*\.(path|subPath)": Text("n<i>", "/"),
    r"EnvVar\.value|.*\.subPathExpr": Text("$(n<i>)"),
}
FORMATS = {"Quantity": "1", "IntOrString": "<n>", "MicroTime": "2026-01-01T00:00:00.000000Z", "date-time": "2026-01-01T00:00:00Z", "byte": "AAAA"}
KEYS = {r"PersistentVolumeClaimStatus\.allocated.*|.*[uU]serAnnotations": "example.com/n<i>", r"ResourceQuota\w+\..*": "count/n<i>.example.com",
        r"(?!Device\.|Capacity).*\.(limits|requests|overhead|podFixed|capacity|allocat\w+|default\w*|max\w*|min)": "kubernetes.io/n<i>"}
SCALARS = {
    r".*\.(ip|externalIPs|clusterIPs|nameservers)|(Endpoint|AddressGroup)\.addresses|NodeAddress\.address": "<ip>",
    r".*\.(cidrs|except|podCIDRs|loadBalancerSourceRanges|ips)|AddressPoolSpec\.addresses": "<ip>/32",
    r".*\.(port|containerPort|supplementalGroups)|.*ExitCodes\w*\.values": "<n>",
    r".*\.(finalizers|signerName|conditionType|controllerName)": "example.com/n<i>",
    r".*\.(mountPath|devicePath|nonResourceURLs)|(HostPath|NFS|Local)VolumeSource\.path": "/n<i>",
    r".*\.(hosts|hostnames|driver)|\w+Webhook\.name": "n<i>.example.com",
    r".*\.expression|ValidationRule\.rule": "'<i>' != ''",
    r".*\.valueExpression": "'<i>'", r".*\.status": "True", r".*\.operator": "In", r".*\.effect": "NoSchedule", r".*\.protocol": "TCP",
    r".*\.operations": "CREATE", r".*\.accessModes": "ReadWriteOnce", r".*\.apiVersion": "v1", r".*\.iqn": "iqn.2026-01.com.example:n",
    r".*\.fieldPath": "metadata.name", r"ResourceFieldSelector\.resource": "limits.cpu", r".*\.jsonPath": ".spec.n<i>",
    r"ResourcePolicyRule\.verbs|NonResourcePolicyRule\.verbs": "get", r".*\.policyTypes": "Egress", r".*\.usages": "any", r".*Window\.days": "Sat",
    r"cors\.allowOrigins": "https://n<i>",
    r".*\.storedVersions": "v1", r"Device\w+\.requests?": "r", r"KeyRotationSpec\.keys": "Store",
    r".*\.allocatedResourceStatuses": "NodeResizePending", r".*\.scopes": "NotTerminating", r".*\.volumeLifecycleModes": "Persistent",
}
SELECTOR = {"matchLabels": {"app": "n<i>"}}
RULE = {"apiGroups": ["n<i>.example.com"], "apiVersions": ["v1"], "resources": ["n<i>"], "operations": ["CREATE"]}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}, "storageClassName": "it"}
BACKEND = {"service": {"name": "web", "port": {"number": 80}}}
OPAQUE = {"opaque": {"driver": "it.example.com", "parameters": {"a": "<i>"}}}
TYPES = {
    "OwnerReference": {"apiVersion": "example.com/v1"},
    "NodeTrial": {"subject": "release"},
    "NodeTrialVerdict": {"sequence": 1},
    "ManagedFieldsEntry": {"manager": "n<i>", "operation": "Apply", "apiVersion": "v1", "fieldsType": "FieldsV1",
                           "fieldsV1": {"f:metadata": {"f:labels": {"f:n<i>": {}}}}},
    "(Ephemeral)?Container": {"image": "absent", "imagePullPolicy": "Never"},
    "ContainerPort|ServicePort|EndpointPort": {"name": "n<i>"},
    "EnvVar|HTTPHeader": {"value": "v<i>"},
    "EnvFromSource": {"configMapRef": {"name": "it", "optional": True}, "prefix": "n<i>"},
    "VolumeMount": {"name": "v"},
    "VolumeProjection": {"configMap": {"name": "n<i>", "optional": True}},
    "(ConfigMap|Secret)(Projection|EnvSource|KeySelector)|ConfigMapVolumeSource": {"name": "it", "optional": True},
    "SecretVolumeSource": {"secretName": "it", "optional": True},
    "DownwardAPIVolumeFile": {"fieldRef": {"fieldPath": "metadata.name"}},
    "(Local)?ObjectReference|PodDNSConfigOption": {"name": "n<i>"},
    "ClusterTrustBundleProjection": {"signerName": "example.com/it", "optional": True},
    "FCVolumeSource": {"lun": 1},
    "ResourceHealth": {"health": "Healthy"},
    "SecretReference": {"name": "n<i>", "namespace": "default"},
    "ResourceFieldSelector": {"containerName": "c"},
    "PodCertificateProjection": {"keyType": "ED25519", "credentialBundlePath": "n<i>"},
    "PodResourceClaim": {"resourceClaimName": "n<i>"},
    "ContainerResizePolicy": {"resourceName": "cpu", "restartPolicy": "NotRequired"},
    "Probe|LifecycleHandler": {"exec": {"command": ["true"]}},
    "HostAlias": {"hostnames": ["n<i>"]},
    "(Device)?Toleration": {"key": "n<i>", "operator": "Exists"},
    "(Label|Node|Field)SelectorRequirement": {"operator": "NotIn", "values": ["n<i>"]},
    "NodeSelectorTerm": {"matchExpressions": [{"key": "n<i>", "operator": "NotIn", "values": ["v"]}]},
    "PodAffinityTerm|TopologySpreadConstraint": {"labelSelector": SELECTOR},
    "PersistentVolumeClaimSpec": CLAIM,
    "PersistentVolumeClaim": {"metadata": {"name": "n<i>"}, "spec": CLAIM},
    "(Named)?RuleWithOperations": RULE,
    r"\w+Webhook": {"clientConfig": {"url": "https://127.0.0.1:1/"}, "sideEffects": "None", "admissionReviewVersions": ["v1"], "rules": [RULE]},
    "Mutation": {"patchType": "JSONPatch", "jsonPatch": {"expression": "[JSONPatch{op: 'add', path: '/data/n<i>', value: ''}]"}},
    "ParamRef": {"selector": {}, "parameterNotFoundAction": "Allow"},
    "PolicyRule": {"apiGroups": [""], "resources": ["n<i>"]},
    "ResourcePolicyRule": {"clusterScope": True},
    "PolicyRulesWithSubjects": {"subjects": [{"kind": "User", "user": {"name": "n<i>"}}], "nonResourceRules": [{"verbs": ["get"], "nonResourceURLs": ["/n<i>"]}]},
    "Subject": {"kind": "User"},
    "EndpointSubset": {"addresses": [{"ip": "<ip>"}], "ports": [{"port": "<n>"}]},
    "(Ingress)?LoadBalancerIngress": {"ip": "<ip>"},
    "IngressRule": {"host": "n<i>.example.com", "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": BACKEND}]}},
    "HTTPIngressPath": {"path": "/n<i>", "pathType": "Prefix"},
    "IngressBackend": BACKEND,
    "IngressTLS": {"hosts": ["n<i>.example.com"], "secretName": "n<i>"},
    "IPBlock": {"cidr": "10.128.0.0/9"},
    "NetworkPolicyPeer": {"ipBlock": {"cidr": "10.128.0.0/9", "except": ["<ip>/32"]}},
    "NetworkPolicyPort": {"port": "<n>"},
    "NetworkPolicy(In|E)gressRule": {"ports": [{"port": "<n>"}]},
    "LimitRangeItem": {"type": "example.com/n<i>"},
    "ScopedResourceSelectorRequirement": {"scopeName": "PriorityClass", "values": ["n<i>"]},
    "MetricSpec": {"type": "Pods", "pods": {"metric": {"name": "n<i>"}, "target": {"type": "AverageValue", "averageValue": "1"}}},
    "MetricTarget": {"type": "AverageValue", "averageValue": "1"},
    "HPAScalingPolicy": {"type": "Pods", "value": "<n>"},
    "PodFailurePolicyRule": {"action": "Ignore", "onExitCodes": {"operator": "In", "values": [1]}},
    "PodFailurePolicyOnPodConditionsPattern": {"status": "True"},
    "SuccessPolicyRule": {"succeededCount": 1},
    "TopologySelectorTerm": {"matchLabelExpressions": [{"key": "n<i>", "values": ["v"]}]},
    "ContainerImage": {"names": ["n<i>"]},
    "DeviceSelector": {"cel": {"expression": "device.driver != 'n<i>'"}},
    "DeviceRequest": {"exactly": {"deviceClassName": "it"}},
    "DeviceConstraint": {"matchAttribute": "example.com/n<i>"},
    "Device(Claim|Class|Allocation)Configuration": OPAQUE,
    "DeviceAttribute": {"int": 1},
    "BackupVolumes": {"path": "/var/backups/volumes"},
    "ScheduledWindow": {"start": "08:00", "end": "18:00", "replicas": 0},
    "CustomResourceDefinitionVersion": {"storage": False, "schema": {"openAPIV3Schema": {"type": "object"}}},
    "CustomResourceColumnDefinition": {"type": "string"},
    "addresses": {"value": "<ip>"},
    "filters": {"type": "RequestMirror", "requestMirror": {"backendRef": {"name": "web", "port": 80}}},
    "subjectAltNames": {"hostname": "n<i>"},
    "backendRefs?": {"name": "web", "port": 80},
    "listeners": {"protocol": "HTTPS", "port": 443, "tls": {"certificateRefs": [{"name": "n<i>"}]}, "hostname": "n<i>.example.com"},
    "matches": {"headers": [{"name": "n<i>", "value": "v"}]},
}
