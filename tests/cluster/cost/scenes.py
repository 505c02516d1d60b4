"""The objects that grow: each kind alone, and kinds whose objects are read together."""

import base64
import contextlib
import dataclasses
import http.client
import json
import re
import subprocess
from pathlib import Path
from typing import Any, Callable

import host_node
from api_client import Api, Object, Resource
from fields import Field, written
from values import BACKEND, Text

TOP = Path(__file__).parents[3]
GATEWAY = "gateway.networking.k8s.io/v1"
NGINX = "metadata annotations nginx.ingress.kubernetes.io/"
NODE = "node1"
USER = "jane"  # may write Roles and RoleBindings, but not escalate
CUSTOM = Resource("test.example.com/v1", "its", True)
# These would change the node under the test, so they are only sent as dry runs.
DRY_RUN = {"Member", "Upgrade", "KeyRotation", "Notifier", "NodeConfiguration", "CertificateRevocation", "ServiceCIDR"}


@dataclasses.dataclass
class Scene:
    objects: dict[str, Object]  # in the order of their creation
    only: str = ""  # a regular expression for the schema's fields that grow; without it, those that no earlier kind has
    extra: list[Field] = dataclasses.field(default_factory=list)
    idle_seconds: float = 0.01  # longer than the delays by which the components batch their work
    traffic: Callable[[Api], None] = lambda api: None
    each_pair: str = ""  # fields that also grow alone with each extra one, since in a batch one annotation can disable another


def merged(base: Any, patch: Any) -> Any:
    if not (isinstance(base, dict) and isinstance(patch, dict)):
        return patch
    return {**base, **{key: merged(base.get(key), value) for key, value in patch.items()}}


def thing(version: str, kind: str, name: str = "it", **members: Any) -> Object:
    return dict(merged({"apiVersion": version, "kind": kind, "metadata": {"name": name}}, members))


def ingress(name: str) -> Object:
    rule = {"host": f"{name}.example.com", "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": BACKEND}]}}
    return thing("networking.k8s.io/v1", "Ingress", name, spec={"ingressClassName": "keelson", "rules": [rule]})


CONTAINER: Object = {"name": "c", "image": "busybox:latest", "imagePullPolicy": "Never",
                     "command": ["sh", "-c", "trap exit TERM; sleep 100000 & wait"]}
POD: Object = {"containers": [CONTAINER], "volumes": [{"name": "v"}], "terminationGracePeriodSeconds": 0}
PENDING: Object = {**POD, "containers": [{**CONTAINER, "resources": {"requests": {"cpu": "4000"}}}]}
PORTS = [{"name": "http", "port": 80}]
# These exist all the time.
FIXTURES = [thing("v1", "Pod", "web", metadata={"labels": {"app": "web"}}, spec=POD),
            thing("v1", "Service", "web", spec={"selector": {"app": "web"}, "ports": PORTS}), ingress("web"),
            thing(GATEWAY, "Gateway", "web", spec={"gatewayClassName": "keelson", "listeners": [{"name": "a", "port": 80, "protocol": "HTTP"}]}),
            thing("v1", "Namespace", "default", metadata={"labels": {"pod-security.kubernetes.io/warn": "restricted"}}),
            thing("rbac.authorization.k8s.io/v1", "RoleBinding", USER, roleRef={"kind": "ClusterRole", "name": "admin"}, subjects=[{"kind": "User", "name": USER}])]
WORKLOAD = {"spec": {"replicas": 1, "template": {"spec": PENDING}}}
ROUTE = {"spec": {"parentRefs": [{"name": "web"}], "rules": [{"backendRefs": [{"name": "web", "port": 80}]}]}}
REVIEW = {"resourceAttributes": {"namespace": "default", "verb": "get", "resource": "pods"}}
# Changes to ../api/kinds.json that give the controllers work, and the kinds that it lacks.
SAMPLES: Object = {
    "Pod": {"spec": PENDING}, "Deployment": WORKLOAD, "ReplicaSet": WORKLOAD, "StatefulSet": WORKLOAD, "ReplicationController": WORKLOAD,
    "DaemonSet": {"spec": {"template": {"spec": PENDING}}},
    "Job": {"spec": {"suspend": False, "completionMode": "Indexed", "completions": 90000, "template": {"spec": PENDING}}},
    "CronJob": {"spec": {"jobTemplate": {"spec": {"completionMode": "Indexed", "completions": 90000}}}},
    "Service": {"spec": {"selector": {"app": "web"}, "ports": PORTS, "type": "LoadBalancer", "allocateLoadBalancerNodePorts": False}},
    "Endpoints": {"subsets": [{"addresses": [{"ip": "10.1.1.1"}], "ports": PORTS}]},
    "EndpointSlice": {"metadata": {"labels": {"kubernetes.io/service-name": "it"}}, "ports": PORTS},
    "Ingress": ingress("it"), "NetworkPolicy": {"spec": {"policyTypes": ["Ingress", "Egress"]}},
    "Gateway": {"spec": FIXTURES[3]["spec"]}, "GatewayClass": {"spec": {"controllerName": "keelson.dev/ingress"}},
    **{f"{protocol}Route": ROUTE for protocol in ("HTTP", "GRPC", "TCP", "UDP")}, "TLSRoute": {"spec": {**ROUTE["spec"], "hostnames": ["a"]}},
    "ReferenceGrant": {"spec": {"from": [{"group": "", "kind": "a", "namespace": "a"}], "to": [{"group": "", "kind": "Service"}]}},
    "BackendTLSPolicy": {"spec": {"targetRefs": [{"group": "", "kind": "Service", "name": "web"}], "validation": {"hostname": "a", "wellKnownCACertificates": "System"}}},
    "TokenReview": {"spec": {"token": "a"}}, "SelfSubjectRulesReview": {"spec": {"namespace": "default"}},
    "SelfSubjectAccessReview": {"spec": REVIEW}, "SubjectAccessReview": {"spec": {**REVIEW, "user": "jane"}},
    "LocalSubjectAccessReview": {"spec": {**REVIEW, "user": "jane"}},
}
NETWORK = {"Service", "NetworkPolicy", "Ingress", "Gateway", "HTTPRoute", "GRPCRoute"}


def request_page(_: Api) -> None:
    with contextlib.closing(http.client.HTTPConnection(host_node.LINK, timeout=120)) as connection, contextlib.suppress(ConnectionError):
        connection.request("GET", "/" + "a" * 100, headers={"Host": "it.example.com", "Origin": "https://other.example.com"})
        connection.getresponse().read()


def ingress_annotations() -> list[Field]:
    """All that the manual lists, each with the annotation that turns it on."""
    rows = (TOP / "docs/networking/ingress-annotations.md").read_text().split("| --- |\n")[1].split("\n\n")[0]
    texts = {"range|list": Text("<ip>/32", ","), "origin": Text("https://n<i>.example.com", ","), "headers|methods": Text("n<i>", ","),
             "url|signin|l-redirect|t-redirect": Text("/$host", "", "http://web.default.svc"), "target|root|prefix|path": Text("/$1n<i>"), "": Text("n<i>")}
    switches = {"cors": ("enable-cors", "true"), "session": ("affinity", "cookie"), "limit": ("limit-rps", "100"), "auth": ("auth-url", "http://web.default.svc/")}
    found = []
    for name in (name for row in rows.splitlines() for name in re.findall(r"`([a-z][a-z-]+)", row.split("|")[1])):
        switch = {NGINX + key: value for start, (key, value) in switches.items() if name.startswith(start)}
        text = next(text for end, text in texts.items() if re.search(f"({end})$", name))
        found.append(written("Ingress", name, {**switch, NGINX + name: text}))
    return found


def documented_annotations(target: str, pattern: str, text: Text) -> list[Field]:
    names = {name for page in TOP.glob("docs/*/*.md") for name in re.findall(r"`([a-z.-]+\.(?:io|dev)/[\w.-]+)", page.read_text())}
    return [written(target, name, {f"metadata annotations {name}": text}) for name in sorted(names) if re.search(pattern, name)]


def extra_fields() -> list[Field]:
    """Annotations, costly patterns, and lists whose elements refer to each other."""
    first, schema, labels = "spec containers 0 ", "spec versions 0 schema openAPIV3Schema ", {"n<i>": "v"}
    return [
        *ingress_annotations(),
        *documented_annotations("Service", "metallb.io|kube-vip|lbipam", Text("<ip>", ",")),
        *documented_annotations("Node", "node-ips|networks|tunnels|path-checks|wireguard|capacity|dev/version", Text("<ip>", ",")),
        *documented_annotations("Pod", "bandwidth", Text("1")),
        written("Ingress", "regex-paths", {NGINX + "use-regex": "true", "spec rules 0 http paths": [
            {"path": "/(a|aa)*n<i>", "pathType": "ImplementationSpecific", "backend": BACKEND}]}),
        written("Pod", "mounted-volumes", {"spec volumes": [{"name": "m<i>"}], first + "volumeMounts": [{"name": "m<i>", "mountPath": "/m<i>"}]}),
        written("Pod", "devices", {"spec volumes": [{"name": "d<i>", "persistentVolumeClaim": {"claimName": "d<i>"}}],
                                   first + "volumeDevices": [{"name": "d<i>", "devicePath": "/d<i>"}]}),
        written("Pod", "used-claims", {"spec resourceClaims": [{"name": "u<i>", "resourceClaimName": "u<i>"}], first + "resources claims": [{"name": "u<i>"}]}),
        written("Pod", "host-ports", {first + "ports": [{"containerPort": "<n>", "hostPort": "<n>", "protocol": "UDP"}]}),
        written("Pod", "chained-env", {first + "env": [{"name": "e<i>", "value": "$(e<previous>)"}]}),
        written("Pod", "restart-rules", {first + "restartPolicy": "Never", first + "restartPolicyRules": [
            {"action": "Restart", "exitCodes": {"operator": "In", "values": ["<n>"]}}]}),
        written("Pod", "claim-statuses", {"spec resourceClaims": [{"name": "s<i>", "resourceClaimName": "s<i>"}], "status resourceClaimStatuses": [{"name": "s<i>"}]}),
        written("Pod", "sidecars", {"spec initContainers": [{"name": "s<i>", "image": "absent", "imagePullPolicy": "Never", "restartPolicy": "Always"}]}),
        written("Pod", "container-resources", {"spec containers": [
            {"name": "r<i>", "image": "absent", "imagePullPolicy": "Never", "resources": {"limits": {"example.com/r<i>": "1"}}}]}),
        *(written(kind, "selected-labels", {"spec selector matchLabels": labels, "spec template metadata labels": labels})
          for kind in ("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet")),
        written("ReplicationController", "selected-labels", {"spec selector": labels, "spec template metadata labels": labels}),
        written("ConfigMap", "updaters", {"data": labels, "metadata managedFields": [
            {"manager": "n<i>", "operation": "Update", "apiVersion": "v1", "fieldsType": "FieldsV1", "fieldsV1": {"f:data": {"f:u<i>": {}}}}]}),
        written("FlowSchema", "users", {"spec rules 0 subjects": [{"kind": "User", "user": {"name": "n<i>"}}]}),
        written("CustomResourceDefinition", "typed-properties", {schema + "properties": {"n<i>": {"type": "string", "default": "a"}}}),
    ]


def custom_resource(definition: Object) -> Scene:
    """A CRD's schema and its object grow together."""
    string, root = {"type": "string"}, "spec versions 0 schema openAPIV3Schema properties "
    element = {"type": "object", "required": ["k"], "properties": {"k": string, "d": {**string, "default": "d"}}}
    definition = json.loads(json.dumps(definition))
    definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"] = {
        "struct": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}, "map": {"type": "object", "additionalProperties": string},
        "set": {"type": "array", "items": string, "x-kubernetes-list-type": "set"}, "text": {**string, "pattern": "^(a|aa)*$"},
        "keyed": {"type": "array", "items": element, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["k"]}}
    schema = {"struct properties": {"n<i>": string}, "set items enum": ["n<i>"], "keyed items properties": {"a<i>": string},
              "struct x-kubernetes-validations": [{"rule": "'<i>' != ''"}]}
    data = {"struct": {"n<i>": "v"}, "map": {"n<i>": "v"}, "set": ["n<i>"], "keyed": [{"k": "n<i>"}], "text": Text("a" * 32)}
    return Scene({"CRD": definition, "It": thing(CUSTOM.api_version, "It")}, "CRD:spec.versions(.additionalPrinterColumns)?$",
                 [*(written("CRD", path.replace(" ", "."), {root + path: template}) for path, template in schema.items()),
                  *(written("It", path, {path: template}) for path, template in data.items())])


def samples(api: Api) -> dict[str, Object]:
    """An object of each kind that can be created, with Pod first. A second version of a kind has its apiVersion in its key."""
    known = json.loads((TOP / "tests/cluster/api/kinds.json").read_text())
    request = subprocess.run("openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=it -keyout /dev/null".split(),
                             check=True, capture_output=True).stdout
    known["certificates.k8s.io/v1/certificatesigningrequests"]["spec"]["request"] = base64.b64encode(request).decode()
    found: dict[str, Object] = {"Pod": {}}
    for version in ["v1", *(v["groupVersion"] for group in api.call("GET", "/apis")["groups"] for v in group["versions"])]:
        for resource in api.call("GET", "/api/v1" if version == "v1" else f"/apis/{version}")["resources"]:
            kind = resource["kind"]
            if "create" in resource["verbs"] and "/" not in resource["name"] and kind != "ClusterShutdown":  # refused without an appliance
                item = thing(version, kind, "it" if "get" in resource["verbs"] else "", **known.get(f"{version}/{resource['name']}", {}))
                found[f"{kind}@{version}" if found.get(kind) else kind] = merged(item, SAMPLES.get(kind, {}))
    return found


def all_scenes(api: Api) -> dict[str, Scene]:
    kinds, extra = samples(api), extra_fields()

    def related(only: str, more: list[Field] | None = None, idle_seconds: float = 0.01, **patches: Object) -> Scene:
        objects = {kind: merged(kinds.get(kind), patch) for kind, patch in patches.items()}
        return Scene(objects, only, [f for f in extra if f.target in objects and re.search(only, str(f))] + (more or []), idle_seconds)

    scenes = {key: Scene({key: item}, extra=[f for f in extra if f.target == key]) for key, item in kinds.items()}
    for key in NETWORK:
        scenes[key].idle_seconds = 0.12
    for key in ("Ingress", "HTTPRoute"):
        scenes[key].traffic = request_page
    scenes["Ingress"].each_pair = "spec.rules(.http.paths)?"
    labelled = {"metadata": {"labels": {"app": "it"}}}
    scenes.update({
        "kubelet": related(r"(ConfigMap|Secret):data|Pod:(metadata.(labels|annotations)|mounted|host-|chained|spec.(hostAliases|readinessGates|"
                           r"imagePull|dnsConfig|securityContext|volumes.(configMap|secret|downwardAPI|projected)|containers\.))",
                           idle_seconds=0.12, ConfigMap={}, Secret={}, Pod={"spec": {**POD, "nodeName": NODE}}),
        "scheduler": related(r"Node:(metadata.labels|spec.taints|status.(images|allocatable))|Pod:(metadata.labels|host-|spec.(affinity|toler|"
                             r"topology|nodeSelector|containers$|containers.resources))", Node={}, Pod=labelled),
        "endpoints": related(r"Service:spec.(ports|externalIPs|loadBalancerSourceRanges)$|Endpoints:subsets|EndpointSlice:(endpoints|ports)$",
                             idle_seconds=0.12, Service={"spec": {"selector": None}}, Endpoints={}, EndpointSlice={}),
        "selectors": related(r"Pod:(metadata.labels|spec.containers.ports)$|:spec.(selector|podSelector)|Service:spec.ports$", Pod=labelled,
                             Service={"spec": {"selector": {"app": "it"}}}, PodDisruptionBudget={}, NetworkPolicy={}),
        "volumes": related(r":metadata.labels|:spec.(selector|accessModes|nodeAffinity|mountOptions)|StorageClass:[apm][lao]",
                           StorageClass={}, PersistentVolume={}, PersistentVolumeClaim={}),
        "admission": related(r"LimitRange:spec|ResourceQuota:spec.hard|RuntimeClass:(sched|overh)|ServiceAccount:(secrets|imagePull)|Pod:(container-|"
                             r"spec.(containers|containers.resources.*|tolerations|nodeSelector|volumes|imagePullSecrets)$)",
                             LimitRange={"spec": {"limits": [{"type": "Container"}]}}, ResourceQuota={}, RuntimeClass={}, ServiceAccount={},
                             Pod={"spec": {"runtimeClassName": "it", "serviceAccountName": "it"}}),
        "custom": custom_resource(kinds["CustomResourceDefinition"]),
        "policy": related(r"Policy:spec.(validations|variables|auditAnnotations|matchConstraints.\w+)$|Binding:spec.matchResources.\w+$|"
                          r"ConfigMap:(data|metadata.labels)", ValidatingAdmissionPolicy={"spec": {"matchConstraints": {"resourceRules": [
                              {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"], "operations": ["CREATE", "UPDATE"]}]}}},
                          ValidatingAdmissionPolicyBinding={}, ConfigMap={}),
        "rbac": related(r":rules|:subjects|:spec.groups", [written("RoleBinding", "groups", {"subjects": [{"kind": "Group", "name": "n<i>"}]})],
                        Role={}, RoleBinding={"roleRef": {"kind": "Role", "name": "it"}}, SubjectAccessReview={"spec": {"user": "joe"}}),
    })
    return scenes
