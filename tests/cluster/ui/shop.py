"""Three control plane nodes behind a virtual IP that run shop.yaml, a fourth machine that is off, and a browser."""

import json
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import hosts
import pages
from beds import wait_kubelets
from control import KEELSON, expect
from page import Page
from waiting import retry, until

GUIDE = "docs/operate/web-console.md"
VIRTUAL_IP = f"{hosts.NETWORK}.100"
MACHINE = "machine.keelson.dev/v1alpha1"
DATABASE, WEB = "object/-/Pod/shop/db-0", "object/apps/Deployment/shop/web"
VIEWS = {"overview": "", **{name: name for name in ("nodes", "workloads", "pods", "network", "volumes", "events", "costs", "resources",
                                                    "backups", "notifications", "upgrade", "search", "create", "deploy", "configmaps", "secrets", "settings", "usage", "browsers")},
         "node": "object/-/Node/-/node1", "hardware": "object/-/Node/-/node1/hardware", "node-logs": "object/-/Node/-/node1/logs",
         "deployment": WEB, "yaml": WEB + "/yaml", "pod": DATABASE, "logs": DATABASE + "/logs", "terminal": DATABASE + "/terminal",
         "list": "object/-/Service", "namespace": "object/-/Namespace/-/shop"}


class Shop(hosts.Hosts):
    page: Page

    def __init__(self) -> None:
        super().__init__(4, control=3, config=f"network: {{virtual_ip: {VIRTUAL_IP}}}\n")
        # The host's disk may be nearly full, or so busy that the leader changes in the middle of a step.
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4g,mode=0700", "tmpfs", self.dir], check=True)
        shutil.copy(KEELSON, self.binary)
        self.shell = pages.Shell(self.dir)

    def start(self, name: str = "node1", wait: bool = True) -> None:
        if wait or name in self.controls:  # up() leaves the fourth machine off
            super().start(name, wait)

    def k(self, *words: str, **options: Any) -> str:
        return str(self.kubectl(self.some_control(), "-n", "shop", *words, **options))

    def get(self, what: str, **query: Any) -> Any:
        resource, _, name = what.partition("/")
        return self.api(self.some_control()).get(resource, name, "shop", **query)

    def create(self, api_version: str, kind: str, name: str, metadata: dict[str, Any] | None = None, **fields: Any) -> None:
        api = self.api(self.some_control())
        api.call("POST", api.resource(f"{api_version}/{kind}").path("shop"),
                 {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, **(metadata or {})}, **fields})

    def patch(self, what: str, *words: str, **fields: Any) -> None:
        self.k("patch", what, "--type=merge", "-p", json.dumps(fields), *words)

    def member_roles(self) -> dict[str, str]:
        return {m["metadata"]["name"]: m["status"].get("role") for m in self.get("members")["items"]}

    def open(self) -> None:
        self.up(wait=False)
        self.page = Page()
        self.page.emulate(1280, 800)
        retry(lambda: expect(list(self.member_roles().values()).count("Voter") == 2, "the members do not vote"))
        for name in self.controls:
            self.api().wait_condition("node", name)
        wait_kubelets(self.api())
        self.shell.env["KUBECONFIG"] = shutil.copy(self.kubeconfig("node1"), self.dir)
        self.shell.script("image/demo web web.tar; keelson image load web.tar")
        self.k("apply", "-f", str(Path(__file__).with_name("shop.yaml")))
        self.api().wait_condition("pod", "db-0", namespace="shop")

    def log_in(self, address: str = "") -> str:
        """As the administrator. At node1 by default, because a busy machine can move the virtual IP. Returns the link."""
        self.shell.script(f"kubectl config set-cluster $(kubectl config get-clusters | tail -n 1) --server=https://{self.host(self.some_control()).api}")
        code = re.findall(r"/ui/#code=\S+", self.shell.run(GUIDE, "Log in", 0))[0]
        link = f"https://{address or self.host('node1').address}:{hosts.API_PORT}{code}"
        self.page.driver.get("about:blank")
        self.page.driver.get(link)
        self.page.shows("Overview", at="h1")
        return link

    def log_in_with(self, name: str, rights: dict[str, str]) -> None:
        """As a new service account. rights: by verbs, resources as RESOURCE.GROUP; both separated by spaces."""
        rbac = "rbac.authorization.k8s.io/v1"
        self.create("v1", "ServiceAccount", name)
        self.create(rbac, "ClusterRole", name, rules=[{"verbs": verbs.split(), "resources": [one.partition(".")[0]], "apiGroups": [one.partition(".")[2]]}
                                                      for verbs, resources in rights.items() for one in resources.split()])
        self.create(rbac, "ClusterRoleBinding", name, roleRef={"kind": "ClusterRole", "name": name},
                    subjects=[{"kind": "ServiceAccount", "name": name, "namespace": "shop"}])
        self.page.click("Log out")
        self.page.fill("Or paste a token", self.k("create", "token", name).strip())
        self.page.click("Log in")
        self.page.shows(name, at=".user")

    def download(self, button: str, pattern: str) -> Path:
        self.page.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": self.dir})
        self.page.click(button)
        return until(lambda: [path for path in Path(self.dir).glob(pattern) if path.stat().st_size], what=pattern)[0]

    def downloaded(self, button: str, name: str) -> str:
        return self.download(button, name).read_text()

    def down(self) -> None:
        if hasattr(self, "page"):
            self.page.close()
        super().down()
        subprocess.run(["umount", "-l", self.dir], check=True)
        shutil.rmtree(self.dir)
