"""Generates cases. Every member is optional, so that any part of a case is a case too.

A case has `spec` (fields of the pod), `containers`, and `end`: how the pod is terminated once it has settled.
A container has `spec`, `image` (its configuration), `mounts`, `handlers` (the types of its hooks and probes),
`logs` (a query), `exec`, `private` (its image needs a login), `request` (fields of its HTTP handlers; @ stands for their
own path), and in `app` the variables of app.sh:

    KIND           init or sidecar; otherwise it is a regular container
    FAILURE        what ends its first run: exit, or the name of the handler that fails
    CODE           its exit code
    ON_SIGNAL      ignore, or slow; otherwise it exits at once, with SIGNAL_CODE
    OUTPUT         what it logs
    MESSAGE_BYTES  the size of its termination message
    MESSAGE        that message, as a format of printf
    VIEW           it runs view.sh
"""

import random
from typing import Any

Case = dict[str, Any]
LONG_GRACE = 50  # never runs out
VOLUMES: list[Case] = [
    {"emptyDir": {}}, {"emptyDir": {"medium": "Memory"}}, {"configMap": {"name": "files"}},
    {"configMap": {"name": "files", "defaultMode": 0o500, "items": [{"key": "a", "path": "d/a"}, {"key": "b", "path": "a", "mode": 0o604}]}},
    {"configMap": {"name": "missing", "optional": True}}, {"secret": {"secretName": "files", "defaultMode": 0o400}},
    {"downwardAPI": {"items": [{"path": "a", "fieldRef": {"fieldPath": "metadata.namespace"}}]}},
    {"projected": {"sources": [{"secret": {"name": "files"}}, {"serviceAccountToken": {"path": "token"}}]}}]
VARIABLES: list[Case] = [
    {"name": "A", "value": "pod"}, {"name": "A"}, {"name": "B", "value": "$(A) $$(A) $(NONE) $( $$$ $(KUBERNETES_PORT)"},
    {"name": "HOME", "value": "/own"}, {"name": "HOME"}, {"name": "HOSTNAME", "value": "own"}, {"name": "TERM", "value": "dumb"},
    {"name": "C", "valueFrom": {"configMapKeyRef": {"name": "files", "key": "none", "optional": True}}},
    {"name": "A", "valueFrom": {"secretKeyRef": {"name": "files", "key": "a"}}},
    {"name": "D", "valueFrom": {"resourceFieldRef": {"resource": "requests.memory", "divisor": "1k"}}},
    {"name": "E", "valueFrom": {"fieldRef": {"fieldPath": "status.podIPs"}}}]
IMAGE_VARIABLES = ["A=image", "A=again", "A", "C=x=y", "F=", "HOME=/image", "HOME=", "HOSTNAME=0.0.0.0", "TERM=vt100",
                   "PATH=/bin", "PATH=/opt:/bin", "KUBERNETES_PORT=image"]


class Generator(random.Random):
    def some(self, probability: float, **choices: list[Any]) -> Case:
        return {key: self.choice(values) for key, values in choices.items() if self.random() < probability}

    def container(self) -> Case:
        return {"app": self.some(0.5, CODE=[0, 1, 42, 255], SIGNAL_CODE=[0, 3], MESSAGE_BYTES=["", "", 10, 5000],
                                 OUTPUT=["lines", "long", "unfinished", "binary", "crlf"]),
                "spec": self.some(0.3, terminationMessagePolicy=["FallbackToLogsOnError"], terminationMessagePath=["/tmp/message"]),
                "logs": self.some(0.35, tailLines=[0, 1, 2, 500], limitBytes=[1, 50, 20000], timestamps=["true"],
                                  previous=["true", "false"], sinceTime=["2001-01-01T00:00:00Z"] * 3 + ["2101-01-01T00:00:00Z"])}

    def lifecycle_container(self, kind: str, grace: int) -> Case:
        c = self.container()
        c["app"] |= {"KIND": kind, **self.some(0.4, ON_SIGNAL=["slow" if grace == LONG_GRACE else "ignore"], FAILURE=["exit"])}
        c["image"] = self.some(0.15, StopSignal=["SIGUSR1", "1", "usr1"])
        if kind != "sidecar":
            c["spec"] |= self.some(0.2, restartPolicy=["Never", "OnFailure", *(["Always"] if kind == "" else [])])
        if "restartPolicy" in c["spec"]:
            c["spec"] |= self.some(0.5, restartPolicyRules=[[{"action": "Restart", "exitCodes": codes}] for codes in (
                {"operator": "In", "values": [3, 42]}, {"operator": "NotIn", "values": [0, 1]})])
        if kind == "init":
            return c
        # On a busy machine, a command may not start within a short grace period.
        c["handlers"] = self.some(0.5, preStop=["http", "sleep", "exec" if grace == LONG_GRACE else "hang"])
        if "FAILURE" not in c["app"]:
            types = ["http", "http", "exec"]
            fallible = self.some(0.3, postStart=types, startupProbe=types, livenessProbe=types)
            c["app"] |= self.some(0.7, FAILURE=list(fallible) or [""])
            c["handlers"] |= fallible | self.some(0.3, readinessProbe=[*types, "tcp", "refused"])
        return c

    def lifecycle(self) -> Case:
        grace = self.choice([0, 1, 3, LONG_GRACE, LONG_GRACE])
        kinds = self.choices(["init", "sidecar", "sidecar"], k=self.choice([0, 0, 1, 1, 2])) + [""] * self.choice([1, 1, 1, 2])
        containers = [self.lifecycle_container(kind, grace) for kind in kinds]
        for i, c in enumerate(containers):  # the end of the pod must not race with a sidecar's restart
            if c["app"]["KIND"] == "sidecar" and c["app"].get("FAILURE") in ("exit", "livenessProbe"):
                for later in containers[i + 1:]:
                    later["app"].pop("FAILURE", None)
        policy = self.choice(["Always", "OnFailure", "Never"])
        for c in containers:  # upstream then stops the sandbox, and the pod stays Running without it (differences.md)
            if policy == c["spec"].get("restartPolicy") == "Never" and c["app"].get("FAILURE") in ("startupProbe", "livenessProbe"):
                c["spec"].pop("restartPolicyRules", None)
        return {"containers": containers,
                "spec": {"terminationGracePeriodSeconds": grace, "restartPolicy": policy,
                         **self.some(0.8, hostNetwork=[True]), **self.some(0.1, readinessGates=[[{"conditionType": "example.com/a"}]])},
                "end": self.choice(["delete", "delete", "exit", "deadline"]), **self.some(0.15, changeImage=[True])}

    def mounts(self) -> list[Case]:
        mounts = [{"mountPath": path, "volume": self.choice(VOLUMES), **self.some(0.25, readOnly=[True], subPath=["a", "d"])}
                  for path in self.sample(["/v", "/new/"], self.randrange(3))]
        return mounts + self.sample([
            *({"mountPath": path, "volume": VOLUMES[0]} for path in ("/etc", "/data", "/dev/shm")),
            *({"mountPath": f"/etc/{name}", "volume": VOLUMES[2], "subPath": key} for name, key in (("hosts", "a"), ("passwd", "passwd"))),
            {"mountPath": "/dev/other", "volume": {"hostPath": {"path": "/dev/zero", "type": "CharDevice"}}}], self.randrange(2))

    def environment(self) -> Case:
        c = self.container()
        c["app"]["VIEW"] = 1
        c["image"] = self.some(0.5, User=["web", "1001", "web:extra", "1001:7", "4242", "4242:extra", "root", "web", "nobody"],
                               WorkingDir=["/data", "/made/here"], Env=[self.sample(IMAGE_VARIABLES, 4)],
                               Entrypoint=[[""], [], ["app", "$(A)"]], Cmd=[["app", "", "two words"]],
                               Volumes=[{"/data": {}}, {"/empty": {}}, {"/absent": {}}])
        c["spec"] |= self.some(0.25, command=[["app", "$(A)"]] * 5 + [["missing"], ["/data"]], args=[["app", "$(B)", "$$(B)"]],
                               workingDir=["/tmp", "/own/directory"], tty=[True], stdin=[True],
                               envFrom=[[{"configMapRef": {"name": "files"}, "prefix": "P_"}]],
                               resources=[{"requests": {"memory": "5Mi"}}, {"requests": {"cpu": "2m"}}])
        c["spec"]["env"] = self.sample(VARIABLES, self.randrange(4))
        c["spec"]["securityContext"] = self.some(
            0.25, runAsUser=[0, 1001, 5000], runAsGroup=[0, 2000, 6000], readOnlyRootFilesystem=[True], allowPrivilegeEscalation=[False],
            seccompProfile=[{"type": "Unconfined"}, {"type": "RuntimeDefault"}],
            capabilities=[{"drop": ["ALL"]}, {"drop": ["ALL"], "add": ["CHOWN"]}, {"add": ["net_admin"], "drop": ["MKNOD"]}])
        c |= {"mounts": self.mounts(), **self.some(0.4, exec=[True])}
        spec = self.some(0.2, hostNetwork=[True], shareProcessNamespace=[True], hostname=["own"], subdomain=["sub"],
                         automountServiceAccountToken=[True], hostAliases=[[{"ip": "192.0.2.1", "hostnames": ["a", "b"]}]],
                         dnsConfig=[{"searches": ["example.test"], "nameservers": ["192.0.2.2"], "options": [{"name": "ndots", "value": "2"}]}])
        spec["securityContext"] = self.some(0.2, runAsUser=[1001, 7000], fsGroup=[3000], supplementalGroups=[[2000, 9]],
                                            runAsNonRoot=[True, False])
        return {"containers": [c], "spec": spec, "end": "exit"}
