#!/usr/bin/env python3
"""Notifiers and the health metric, with a real Alertmanager, and docs/operate/notifications.md. The simulator's
scenarios `notify` cover the timing."""

import contextlib
import base64
import json
import pathlib
import ssl
import subprocess
import sys
import tempfile

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import cluster
import pages
from api_client import Object
from control import Control, expect, run
from pods import same
from receivers import TOOLS, Recorder, add_notifier, add_problem, read, send_test, serving
from waiting import until

PAGE = "docs/operate/notifications.md"
ADDRESS = f"127.0.0.1:{cluster.free_port()}"
TEXT = '<!channel> "grün" & *bold*'
servers = contextlib.ExitStack()
scratch = servers.enter_context(tempfile.TemporaryDirectory())
behind_alertmanager, receiver, of_workloads = Recorder(), Recorder(), Recorder()


def passed_on(name: str, status: str) -> Object:
    """An alert that Alertmanager has sent to its own receiver."""
    return until(lambda: [alert for request in behind_alertmanager.requests for alert in json.loads(request.body)["alerts"]
                          if alert["labels"].get("name") == name and alert["status"] == status], seconds=300)[0]


def the_guide_reaches_alertmanager(c: Control) -> None:
    c.start()
    add_problem(c.api, "bad", TEXT)
    config = {"route": {"receiver": "it", "group_by": ["..."], "group_wait": "0s", "group_interval": "1s"},
              "receivers": [{"name": "it", "webhook_configs": [{"url": behind_alertmanager.url}]}]}
    servers.enter_context(serving(f"http://{ADDRESS}/-/ready", [
        "unshare", "--mount", "sh", "-c", 'mount --no-mtab --bind "$0/usr/share" /usr/share && exec "$0/usr/bin/prometheus-alertmanager" "$@"',
        str(TOOLS / "alertmanager"), "--config.file=config.yaml", "--storage.path=.", f"--web.listen-address={ADDRESS}",
        "--cluster.listen-address="], config))
    shell = pages.Shell(scratch)
    shell.env.update(KUBECONFIG=f"{c.data}/admin.kubeconfig", NOTIFY_URL=f"http://{ADDRESS}/")
    shell.run(PAGE, "Add a Notifier")
    expect(f"{ADDRESS} responded with HTTP 200 OK" in (said := shell.run(PAGE, "Test it")), said)
    expect("KeelsonTest" in (alerts := read(f"http://{ADDRESS}/api/v2/alerts")), alerts)
    shell.run(PAGE, "Send failed workloads")
    shell.check_all_run("tests/cluster/machine/notify_test.py")
    add_notifier(c.api, "json", "JSON", {"url": receiver.url + "/json"})
    add_notifier(c.api, "apps", "JSON", {"url": of_workloads.url}, workloads=True)
    c.k("create", "deployment", "web", "--image=absent")


def the_metric_counts_the_problems(c: Control) -> None:
    add_problem(c.api, "worse", "")
    text = c.api.text("/metrics/health")
    same([line for line in text.splitlines() if line[0] != "#"], ["keelson_healthy{} 0", 'keelson_health_problems{kind="Node",reason="NotReady"} 2'])
    subprocess.run([TOOLS / "promtool", "check", "metrics"], input=text, text=True, check=True)
    rules = pathlib.Path(scratch, "rules.yaml")
    rules.write_text(next(block.text for block in pages.blocks(PAGE) if block.language == "yaml"))
    subprocess.run([TOOLS / "promtool", "check", "rules", rules], check=True, stdout=subprocess.DEVNULL)
    same(c.request("GET", "/metrics/health", impersonate_user="reader")[0], 403)
    c.k("create", "clusterrolebinding", "reader", "--clusterrole=keelson:figures", "--user=reader")
    same(c.api.text("/metrics/health", impersonate_user="reader"), text)
    c.api.delete("nodes", "worse")


def invalid_notifiers_are_rejected(c: Control) -> None:
    def refusal(user: dict[str, str], **spec: str) -> str:
        body = {"metadata": {"name": "new"}, "spec": {"format": "JSON", "secretName": "json", **spec}}
        status, _, said = c.request("POST", "/apis/machine.keelson.dev/v1alpha1/notifiers", json.dumps(body), content_type="application/json", **user)
        same(status, 422)
        return str(said.decode())
    for field, value in ("format", "Mail"), ("secretName", ""), ("clusterName", "a\nb"), ("ca", "text"), ("test", "x" * 64):
        expect(f"spec.{field}" in (said := refusal({}, **{field: value})), said)
    c.k("create", "clusterrole", "notifiers", "--verb=create", "--resource=notifiers")
    c.k("create", "clusterrolebinding", "notifiers", "--clusterrole=notifiers", "--user=limited")
    expect("requires the right to get the Secret" in (said := refusal({"impersonate_user": "limited"})), said)


def a_private_ca_and_credentials_are_used_and_never_shown(c: Control) -> None:
    key, certificate = pathlib.Path(scratch, "key"), pathlib.Path(scratch, "certificate")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=it",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate], check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    server = Recorder(tls)
    url, ca = server.url + "/hidden?hidden\n", certificate.read_text()
    cases: list[tuple[dict[str, str], str, int, str]] = [
        ({"url": "https://user:hidden@127.0.0.1/"}, ca, 200, "must be an http or https URL"),
        ({"url": url, "token": "hidden\r\nX: y"}, ca, 200, "a token without spaces"),
        ({"url": url, "token": "hidden"}, "", 200, "certificate"),
        ({"url": "\ufeff" + url, "token": "\ufeffhidden\r\n"}, ca, 302, "HTTP 302"),
        ({"url": url, "username": "\ufeffann", "password": "\ufeffhidden\r\n"}, ca, 202, "HTTP 202")]
    for n, (secret, trusted, server.status, message) in enumerate(cases):
        add_notifier(c.api, f"tls{n}", "Ntfy", secret, ca=trusted)
        result = send_test(c.api, f"tls{n}")
        expect(message in result["message"] and result.get("succeeded", False) == (server.status == 202), result)
        shown = json.dumps([c.api.list("notifiers"), c.api.list("events"), c.api.text("/health-report")])
        expect("hidden" not in shown + c.console(), shown)
        c.api.delete("notifiers", f"tls{n}")
    same([(r.path, r.headers["authorization"], r.headers["x-title"]) for r in server.requests],
         [("/hidden?hidden", credentials, "keelson: test") for credentials in ("Bearer hidden", "Basic YW5uOmhpZGRlbg==")])
    expect("Notifier" not in (report := c.api.text("/health-report")), report)


def a_credential_in_utf16_is_refused_by_name(c: Control) -> None:
    add_notifier(c.api, "wide", "Ntfy", {"url": receiver.url, "username": "ann"})
    c.api.patch("secret", "wide", {"data": {"password": base64.b64encode("hidden".encode("utf-16")).decode()}}, "kube-system")
    message = send_test(c.api, "wide")["message"]
    expect("the key password of the Secret kube-system/wide is encoded in UTF-16" in message, message)
    c.api.delete("notifiers", "wide")


def a_problem_arrives(c: Control) -> None:
    alert = passed_on("bad", "firing")
    same(alert["labels"], {"alertname": "KeelsonProblem", "severity": "critical", "cluster": "home", "reason": "NotReady", "kind": "Node", "name": "bad"})
    same(alert["annotations"]["description"], f"bad is not Ready: {TEXT}")
    sent = json.loads(until(lambda: receiver.requests)[0].body)
    documented = json.loads(next(block.text for block in pages.blocks("docs/reference/notifications.md") if block.language == "json"))
    same((list(sent), list(sent["alerts"][0])), (list(documented), list(documented["alerts"][0])))
    same(sent["message"], f"Problem: bad is not Ready: {TEXT}")


def a_failed_workload_arrives_only_with_the_switch(_: Control) -> None:
    def names(recorder: Recorder) -> set[str]:
        return {alert["name"] for request in recorder.requests for alert in json.loads(request.body)["alerts"]}
    until(lambda: names(of_workloads), lambda found: found >= {"bad", "web"}, seconds=300)
    expect("the Deployment default/web has 0 of 1 pods ready" in (said := of_workloads.requests[-1].body), said)
    expect("web" not in names(receiver), names(receiver))


STEPS = [the_guide_reaches_alertmanager, the_metric_counts_the_problems, invalid_notifiers_are_rejected,
         a_private_ca_and_credentials_are_used_and_never_shown, a_credential_in_utf16_is_refused_by_name, a_problem_arrives,
         a_failed_workload_arrives_only_with_the_switch]

if __name__ == "__main__":
    with servers:
        run(Control(), [(step.__name__.replace("_", " "), step) for step in STEPS])
