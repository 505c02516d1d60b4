#!/usr/bin/env python3
"""An admission webhook behind a Service. Needs root, because an endpoint cannot have a loopback address."""

import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import host_node  # noqa: E402
from api_client import Object  # noqa: E402
from backend import Backend  # noqa: E402
from control import Control, run  # noqa: E402
from full_cluster import admission, expect_refusal  # noqa: E402
from pods import thing  # noqa: E402


class Denier(Backend):
    def serve(self, h: Any, path: str, review: Object) -> None:
        response = {"uid": review["request"]["uid"], "allowed": False, "status": {"message": f"called at {path} of {h.headers['Host']}"}}
        self.answer(h, 200, {"apiVersion": review["apiVersion"], "kind": review["kind"], "response": response})


def add_webhook(c: Control, backend: Backend, service: str, port: int) -> Object:
    """Returns an object that it matches."""
    labels = {"hooked": "true"}
    c.api.apply(thing("ValidatingWebhookConfiguration", "it", admission.GROUP, webhooks=[{
        "name": "x.example.com", "rules": [admission.writes("", "configmaps")], "objectSelector": {"matchLabels": labels},
        "clientConfig": {"service": {"namespace": "default", "name": service, "path": "/deny", "port": port}, "caBundle": backend.bundle()},
        "sideEffects": "None", "admissionReviewVersions": ["v1"], "timeoutSeconds": 30}]))
    return thing("ConfigMap", "s", metadata={"name": "s", "namespace": "default", "labels": labels})


def finds_an_endpoint(c: Control) -> None:
    backend = Denier()
    item = add_webhook(c, backend, "hook", 8443)
    failed = 'failed calling webhook "x.example.com": failed to call webhook: '
    expect_refusal(c.api, item, failed + 'service "hook" not found')
    c.api.create(thing("Service", "hook", spec={"ports": [{"port": 8443}]}))
    expect_refusal(c.api, item, failed + 'no endpoints available for service "hook"')
    c.api.create(thing("EndpointSlice", "hook", "discovery.k8s.io/v1", metadata={"name": "hook", "labels": {"kubernetes.io/service-name": "hook"}},
                       addressType="IPv4", ports=[{"name": "", "port": backend.port}], endpoints=[{"addresses": [host_node.LINK]}]))
    expect_refusal(c.api, item, 'admission webhook "x.example.com" denied the request: called at /deny')


def follows_an_external_name(c: Control) -> None:
    """The certificate is for the name of the Service `hook`, and for localhost."""
    backend = Denier()
    c.api.delete("service", "hook")
    for service, refusal in ("other", "certificate"), ("hook", f"called at /deny of hook.default.svc:{backend.port}"):
        c.api.create(thing("Service", service, spec={"type": "ExternalName", "externalName": "localhost.", "ports": [{"port": 1}]}))
        expect_refusal(c.api, add_webhook(c, backend, service, backend.port), refusal)


if __name__ == "__main__":
    host_node.enter_namespace()
    host_node.make_link()
    run(Control(), [("the control plane starts", Control.start), ("the API server finds an endpoint of the Service", finds_an_endpoint),
                    ("it follows an ExternalName Service, and verifies the Service's name", follows_an_external_name)])
