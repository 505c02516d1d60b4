"""Fills any API server with what users run: large CRDs and their objects, Helm Secrets, CEL policies,
fail-closed webhooks and pods. The content follows from the scale and the seed.

    full = FullCluster(SMALL)
    full.load(api)
    ...                     # a failover, an upgrade, a restore
    full.check(other_api)   # all is there, admission is enforced and controllers work
    full.close()

The webhooks are served by this process on 127.0.0.1."""

import contextlib
import math
from concurrent.futures import ThreadPoolExecutor
from typing import Callable, Iterable, TypeVar

from api_client import Api, ApiError, Object, Resource
from waiting import DEADLINE, retry, until

from . import admission, crds, workloads
from .informers import Informers

T = TypeVar("T")
SMALL = 0.01
NAMESPACE = "full"
# In turn. The largest are those of prometheus-operator and Kyverno.
CRD_KILOBYTES = (150, 10, 600, 30, 60, 450, 20, 300, 40, 15)


def in_parallel(work: Callable[[T], object], items: Iterable[T], clients: int = 4) -> None:
    with ThreadPoolExecutor(clients) as pool:
        for _ in pool.map(work, items):
            pass


def named(item: Object, name: str = "") -> Object:
    return {**item, "metadata": {"name": name, **item.get("metadata", {}), "namespace": NAMESPACE}}


def pod(name: str, tag: str = "1.0") -> Object:
    return named({"apiVersion": "v1", "kind": "Pod", **workloads.pod_template("single", tag)}, name)


def path_of(item: Object, name: str = "") -> str:
    """Without discovery, which each new CRD would repeat."""
    return Resource(item["apiVersion"], item["kind"].lower() + "s", True).path(item.get("metadata", {}).get("namespace", NAMESPACE), name)


def expect_refusal(api: Api, item: Object, words: str) -> None:
    try:
        api.call("POST", path_of(item), item, dryRun="All")
    except ApiError as e:
        assert words in e.message, e
    else:
        raise AssertionError(f"a {item['kind']} was accepted, not refused with {words!r}")


class FullCluster:
    def __init__(self, scale: float = 1, seed: int = 1) -> None:
        self.seed = seed
        self.crds, self.resources, self.secrets, self.pods = (math.ceil(n * scale) for n in (200, 5000, 200, 300))
        self.policies, self.informers = (max(3, math.ceil(n * scale)) for n in (50, 30))
        self.node_count = int(10 * scale)  # without any, pods stay pending
        self.examples: dict[int, Object] = {}
        self.secret_revisions = [1] * self.secrets
        self.rollouts = 0
        self.cleanup = contextlib.ExitStack()

    def close(self) -> None:
        self.cleanup.close()

    def load(self, api: Api, webhook_host: str = "127.0.0.1", clients: int = 4) -> None:
        api.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE, "labels": admission.LABELS}},
                  named({"apiVersion": "v1", "kind": "ServiceAccount"}, "default"), crds.REPORT_CRD)
        in_parallel(lambda index: self.add_crd(api, index), range(self.crds), clients)
        in_parallel(lambda index: self.add_resources(api, index), range(self.crds), clients)
        in_parallel(lambda index: api.create(self.secret(index)) and None, range(self.secrets), clients)
        webhooks = admission.Webhooks()
        webhooks.host = webhook_host
        self.cleanup.callback(webhooks.stop)
        api.apply(*admission.policies(self.policies),
                  webhooks.configuration("Mutating", "injector", [admission.writes("", "pods")]),
                  webhooks.configuration("Validating", "guard", [admission.writes("", "pods"), admission.writes("apps", "deployments")]))
        retry(lambda: self.check_admission(api))
        self.nodes = workloads.SimulatedNodes(api, self.node_count)
        self.cleanup.callback(self.nodes.stopped.set)
        in_parallel(lambda index: self.add_pod(api, index), range(self.pods), clients)

    def add_crd(self, api: Api, index: int) -> None:
        crd, self.examples[index] = crds.generated(self.seed, index, 1000 * CRD_KILOBYTES[index % len(CRD_KILOBYTES)])
        api.create(crd)

    def add_resources(self, api: Api, index: int) -> None:
        example = self.examples[index]
        retry(lambda: api.text(path_of(example)))  # until it is established
        for i in range(index, self.resources, self.crds):
            api.call("POST", path_of(example), named(example, f"object-{i}"))

    def add_pod(self, api: Api, index: int) -> None:
        item = pod(f"pod-{index}")
        if self.node_count:
            item["spec"]["nodeName"] = self.nodes.names[index % self.node_count]
        api.create(item)
        if self.node_count:
            self.nodes.start_pod(item)

    def secret(self, index: int) -> Object:
        return named(workloads.helm_secret(self.seed, index, self.secret_revisions[index]))

    def roll_out(self, api: Api) -> None:
        """As `helm upgrade --wait`: rewrites a Secret and replaces the pods of a Deployment. Needs controllers."""
        self.rollouts += 1
        index, replicas = self.rollouts % self.secrets, max(2, self.node_count)
        self.secret_revisions[index] += 1
        api.update(self.secret(index))
        spec = {"replicas": replicas, "revisionHistoryLimit": 2, "strategy": {"rollingUpdate": {"maxSurge": "100%"}},
                "selector": {"matchLabels": {"app": "web"}}, "template": workloads.pod_template("web", f"1.{self.rollouts}")}
        api.apply(named({"apiVersion": "apps/v1", "kind": "Deployment", "spec": spec}, "web"))

        def progress() -> Object:
            if self.node_count:
                in_parallel(self.nodes.start_pod, api.list("pods", NAMESPACE, fieldSelector="status.phase=Pending,spec.nodeName!="))
            deployment = api.get("deployments", "web", NAMESPACE)
            assert deployment["status"]["observedGeneration"] == deployment["metadata"]["generation"]
            return dict(deployment["status"])
        counts = ("updatedReplicas", "replicas", "availableReplicas") if self.node_count else ("updatedReplicas",)
        until(progress, lambda status: all(status.get(count) == replicas for count in counts), 3 * DEADLINE, what="the rollout")

    def check_admission(self, api: Api) -> None:
        item = pod("probe")
        assert "injector" in api.create(item, dryRun="All")["metadata"]["labels"], "the mutating webhook was not called"
        item["metadata"]["labels"]["refused"] = "true"
        expect_refusal(api, item, "guard.example.com")
        expect_refusal(api, pod("probe", "latest"), "ValidatingAdmissionPolicy")

    def check(self, api: Api) -> None:
        count = sum(len(api.call("GET", path_of(example))["items"]) for example in self.examples.values())
        assert count == self.resources, f"{count} of {self.resources} custom resources"
        expect_refusal(api, named({**self.examples[0], "spec": {"settings": 1}}, "probe"), "must be of type")
        for secret in map(self.secret, range(self.secrets)):
            name = secret["metadata"]["name"]
            assert api.get("secrets", name, NAMESPACE)["data"] == secret["data"], f"Secret {name} differs"
        count = len(api.list("pods", NAMESPACE, labelSelector="app=single"))
        assert count == self.pods, f"{count} of {self.pods} pods"
        with contextlib.closing(Informers([api], self.informers)) as informers:
            informers.relist()
        self.check_admission(api)
        self.roll_out(api)
