#!/usr/bin/env python3
"""A node in a company network pulls from Debian's docker-registry, which has a private CA: through
tinyproxy, and by names from dnsmasq and /etc/hosts."""

import json
import os
import pathlib
import re
import socket
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster  # noqa: E402
import hosts  # noqa: E402
import registries  # noqa: E402
import steps  # noqa: E402
from pods import pod  # noqa: E402
from waiting import DEADLINE, retry  # noqa: E402

HERE = f"{hosts.NETWORK}.1"
BLACK_HOLE = f"{hosts.NETWORK}.200"
REFUSING = "10.93.0"
PASSWORD = "proxy-secret"


class Company:
    def __init__(self, directory: str) -> None:
        self.dir = pathlib.Path(directory)
        self.servers: list[subprocess.Popen[bytes]] = []
        self.pods = 0
        self.nodes = hosts.Hosts(1)

    def open(self) -> None:
        self.nodes.lay_network()
        hosts.ip("route", "add", "local", f"{REFUSING}.0/24", "dev", "lo")
        for name, text in (("hosts", "127.0.0.1 localhost\n"), ("resolv.conf", f"nameserver {HERE}\nsearch corp.test\n")):
            subprocess.run(["mount", "--bind", self.write(name, text), f"/etc/{name}"], check=True)
        key = ("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2")
        registries.openssl(*key, "-subj", "/CN=Company CA", "-keyout", f"{self.dir}/ca.key", "-out", f"{self.dir}/ca.pem")
        registries.openssl(*key, "-subj", "/CN=server", "-keyout", f"{self.dir}/key.pem", "-out", f"{self.dir}/cert.pem",
                           "-CA", f"{self.dir}/ca.pem", "-CAkey", f"{self.dir}/ca.key", "-addext", "basicConstraints=CA:FALSE",
                           "-addext", "subjectAltName=DNS:*.corp.test,DNS:*.hosts.test,DNS:hub")
        self.ca = (self.dir / "ca.pem").read_text()
        for name, port, tls in (("plain", 80, {}), ("registry", 443, {"certificate": f"{self.dir}/cert.pem", "key": f"{self.dir}/key.pem"})):
            self.serve(name, port, "docker-registry", "serve", self.write(f"{name}.yml", json.dumps({
                "version": "0.1", "log": {"level": "error"}, "storage": {"filesystem": {"rootdirectory": f"{self.dir}/data"}},
                "http": {"addr": f"{HERE}:{port}", "tls": tls}})))
        names = [f"{HERE} hub.corp.test proxy.corp.test many.corp.test two.corp.test", f"{BLACK_HOLE} two.corp.test",
                 *(f"{REFUSING}.{n} many.corp.test" for n in range(1, 100))]
        self.serve("dnsmasq", 53, "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/",
                   "--bind-interfaces", f"--listen-address={HERE}", "--cname=alias.corp.test,hub.corp.test",
                   "--addn-hosts=" + self.write("zone", "\n".join(names) + "\n"))
        self.serve("proxy", 3128, "tinyproxy", "-d", "-c", self.write(
            "tinyproxy.conf", f"Listen {HERE}\nPort 3128\nTimeout 60\nLogLevel Connect\nBasicAuth me {PASSWORD}\n"
                              f'LogFile "{self.dir}/requests.log"\n'))
        self.serve("tls-proxy", 3129, "socat",
                   f"OPENSSL-LISTEN:3129,bind={HERE},fork,verify=0,cert={self.dir}/cert.pem,key={self.dir}/key.pem", f"TCP:{HERE}:3128")
        subprocess.run([os.path.join(cluster.TOP, "tests/lib/images/make"), os.path.join(cluster.BUILD, "test-images"), "push",
                        f"{HERE}:80"], check=True, stdout=subprocess.DEVNULL, timeout=200)

    def close(self) -> None:
        self.nodes.down()
        for server in self.servers:
            server.kill()
            server.wait()

    def write(self, name: str, text: str) -> str:
        (self.dir / name).write_text(text)
        (self.dir / name).chmod(0o644)
        return str(self.dir / name)

    def serve(self, name: str, port: int, *argv: str) -> None:
        with open(self.dir / f"{name}.log", "ab") as log:
            self.servers.append(subprocess.Popen(argv, stdout=log, stderr=log, preexec_fn=hosts.die_with_parent))
        retry(lambda: socket.create_connection((HERE, port)).close())

    def log(self, name: str) -> str:
        return (self.dir / f"{name}.log").read_text()

    def restart(self, config: dict[str, object], **environment: str) -> None:
        if self.nodes.host("node1").running:
            self.nodes.stop("node1")
        self.nodes.write_config("node1", "".join(f"{key}: {json.dumps(value)}\n" for key, value in {
            "endpoint": self.nodes.host("node1").api, **config}.items()))
        for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
            del os.environ[name]
        os.environ.update(environment)
        self.nodes.start("node1", wait=False)
        for name in environment:  # kubectl would use them too
            del os.environ[name]
        self.nodes.wait_ready("node1")
        retry(lambda: self.nodes.api().get("serviceaccount", "default"))

    def pull(self, image: str) -> str:
        """Runs a pod: "" if it ran, else why not."""
        self.pods += 1
        name = f"pod{self.pods}"
        self.nodes.api().create(pod(name, "true", container={"image": image, "imagePullPolicy": "Always"}, nodeName="", restartPolicy="Never"))

        def outcome() -> str:
            state = json.dumps(self.nodes.api().get("pod", name)["status"]["containerStatuses"][0]["state"])
            assert "terminated" in state or "failed to pull" in state, state
            return "" if "terminated" in state else state
        result: str = retry(outcome)
        self.nodes.api().delete("pod", name, wait=False)
        return result

    def expect_pull(self, image: str) -> None:
        problem = self.pull(image)
        assert not problem, problem

    def manifest_requests(self, image: str) -> list[str]:
        """Pulls; the methods that the registry saw for manifests."""
        before = len(self.log("registry"))
        self.expect_pull(image)
        return re.findall(r'"(GET|HEAD) /v2/\S+/manifests/', self.log("registry")[before:])

    def tag(self, source: str, target: str) -> None:
        subprocess.run(["skopeo", "copy", "-q", "--src-tls-verify=false", "--dest-tls-verify=false", f"docker://{HERE}:80/{source}",
                        f"docker://{HERE}:80/{target}"], check=True, timeout=DEADLINE)


def the_configured_proxy_and_ca_are_used(c: Company) -> None:
    proxy = f"http://me:{PASSWORD}@proxy:3128"
    c.restart({"outbound": {"https_proxy": proxy, "http_proxy": proxy, "ca": c.ca,
                            "no_proxy": ["hub:443, .hosts.test", "alias.corp.test", "many.corp.test", "two.corp.test"]},
               "registries": [{"host": "proxy.corp.test", "plain_http": True}]}, HTTPS_PROXY=f"{BLACK_HOLE}:1")
    c.expect_pull("hub.corp.test/multi")
    assert "CONNECT hub.corp.test:443" in c.log("requests"), c.log("requests")
    c.expect_pull("proxy.corp.test/web:v2")
    assert "GET http://proxy.corp.test/v2/web/blobs/" in c.log("requests"), c.log("requests")


def an_unchanged_image_costs_only_a_head_request(c: Company) -> None:
    assert c.manifest_requests("hub.corp.test/multi") == ["HEAD"]
    assert c.manifest_requests("hub.corp.test/web:v2") == ["GET"]
    c.tag("web:v2", "web:stable")
    assert c.manifest_requests("hub.corp.test/web:stable") == ["HEAD"]
    c.tag("busybox:latest", "web:stable")
    assert c.manifest_requests("hub.corp.test/web:stable") == ["HEAD", "GET"]
    assert "manifest unknown" in c.pull("hub.corp.test/web:none")


def names_are_resolved_as_on_any_host(c: Company) -> None:
    before = c.log("requests")
    for host in ("hub:443", "alias.corp.test", "two.corp.test", "many.corp.test"):  # the last one needs DNS over TCP
        c.expect_pull(f"{host}/busybox")
    assert "cannot resolve new.hosts.test: no such host" in c.pull("new.hosts.test/busybox")
    c.write("hosts", f"127.0.0.1 localhost\n{BLACK_HOLE} new.hosts.test\n{HERE} new.hosts.test\n")
    c.expect_pull("new.hosts.test/busybox")
    for host in ("registry.default.svc", "registry.default.svc.cluster.local"):  # never through the proxy
        assert f"cannot resolve {host}" in c.pull(f"{host}/busybox")
    assert "CONNECT" not in c.log("requests")[len(before):]


def the_environment_may_name_an_https_proxy(c: Company) -> None:
    c.restart({"outbound": {"ca": c.ca}, "registries": [{"host": "alias.corp.test", "plain_http": True}]},
              https_proxy=f"https://me:{PASSWORD}@proxy.corp.test:3129", HTTP_PROXY=f"me:wrong-{PASSWORD}@{HERE}:3128")
    assert c.manifest_requests("hub.corp.test/multi") == ["HEAD"]
    c.expect_pull("proxy.corp.test/web:v1")
    assert "CONNECT proxy.corp.test:443" in c.log("requests"), c.log("requests")


def a_proxy_password_appears_nowhere(c: Company) -> None:
    problem = c.pull("alias.corp.test/busybox")
    assert "unauthorized" in problem or "rejected the user name" in problem, problem  # old tinyproxy sends 401
    events = c.nodes.kubectl("node1", "get", "events", "-A", "-o", "json")
    assert PASSWORD not in problem + events + pathlib.Path(c.nodes.host("node1").log).read_text()


def main() -> int:
    hosts.enter_namespace()
    os.environ["PATH"] += ":/usr/sbin"
    with tempfile.TemporaryDirectory() as directory:
        company = Company(directory)
        try:
            company.open()
            status: int = steps.run([the_configured_proxy_and_ca_are_used, an_unchanged_image_costs_only_a_head_request,
                                     names_are_resolved_as_on_any_host, the_environment_may_name_an_https_proxy,
                                     a_proxy_password_appears_nowhere], company)
        finally:
            company.close()
    return status


if __name__ == "__main__":
    sys.exit(main())
