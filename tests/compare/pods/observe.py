"""What is compared of a pod, as text by key, without what depends on time or on the node."""

import re
from typing import Any, Iterator

import inside
import pod_exec
from api_client import ApiError, Object
from bed import NODES
from cases import LONG_GRACE
from twin import HOOKS, Twin
from untidy import ROOT

Facts = dict[str, str]
# Only their presence is compared.
VARYING = {"containerID", "imageID", "startedAt", "finishedAt", "startTime", "lastTransitionTime"}
# With these reasons, the message is in the words of the kubelet or the runtime.
OWN_WORDING = {"StartError", "CreateContainerError", "CreateContainerConfigError", "ErrImagePull"}
BLOCKED = "what blocks the pod"
UNKNOWN_USER = "reason for an unknown user"
GROUP_KEYS = {"Gid", "Groups", "groups of exec"}
SIGNALS = "TERM", "USR1", "HUP"


def flatten(path: str, value: Any) -> Iterator[tuple[str, str]]:
    if isinstance(value, list):
        value = {item.get("type") or item.get("mountPath") or item.get("name") or i: item for i, item in enumerate(value)} if all(
            isinstance(item, dict) for item in value) else str(value)
    if isinstance(value, dict):
        if value.get("reason") == "ImagePullBackOff":  # the two alternate
            value = {**value, "reason": "ErrImagePull"}
        for key, member in value.items():
            varies = key in VARYING or key == "message" and value.get("reason") in OWN_WORDING
            yield from flatten(f"{path}.{key}", "set" if varies and member else member)
    elif value is not None:
        yield path, str(value)


def anonymize(twin: Twin, facts: Facts) -> Facts:
    names = re.compile(rf"{re.escape(twin.pod)}|{twin.name}|{twin.node}|api-access-\w+|10\.(244|92)\.\d+\.\d+|[0-9a-f]{{8}}-[-0-9a-f]{{27}}")
    return {names.sub("*", key): names.sub("*", text) for key, text in facts.items()}


def container_statuses(status: Object) -> list[Object]:
    return [*status.get("initContainerStatuses", []), *status.get("containerStatuses", [])]


def is_in_transition(twin: Twin, status: Object, facts: Facts) -> bool:
    """Both pods may pass through the same state, which must not be taken for the outcome."""
    if status.get("phase") in ("Succeeded", "Failed") or BLOCKED in facts:
        return False
    journal, containers = twin.journal(), container_statuses(status)
    if not containers or (twin.directory / "ending").exists():
        return True
    for c in containers:
        name, case = c["name"], twin.containers[c["name"]]
        if "waiting" in c["state"]:
            if c["state"]["waiting"].get("reason") not in {*OWN_WORDING, "ImagePullBackOff"}:
                return True
        elif "running" in c["state"]:
            events = [line.split()[1] for line in journal if line.startswith(name) and not line.endswith(HOOKS)]
            failure = case["app"].get("FAILURE")
            will_fail = failure in case["handlers"] and (failure, case["handlers"][failure]) != ("postStart", "http")
            will_fail |= "pod restart" in journal
            if "create" in twin.case and facts.get(f"file {ROOT}/step/step (downwardAPI)", "none").split(" ")[-1] != twin.step:
                return True
            if events[-1:] != ["start"] or events.count("start") != c["restartCount"] + 1 or not c["started"] or (
                    will_fail and not c["restartCount"]):
                return True
    return False


def order(twin: Twin, journal: list[str]) -> Iterator[tuple[str, str]]:
    """Each container's events, and the parts of the order between containers that Kubernetes promises."""
    if twin.grace != LONG_GRACE:  # on a busy machine, the hook races with the end of the grace period
        if twin.grace >= 2:
            yield "preStop hooks", str(sorted({line for line in journal if "preStop" in line}))
        journal = [line for line in journal if "preStop" not in line]
    for name in twin.containers:
        yield f"events of {name}", " ".join(line.split()[1] for line in journal if line.startswith(name))
        if f"{name} start" in journal:
            before = journal[:journal.index(f"{name} start")]
            yield f"exits before the start of {name}", str([before.count(f"{init} exit") for init in twin.of_kind("init")])
    if twin.grace == LONG_GRACE and f"pod {twin.case.get('end')}" in journal:
        ending = [line.split() for line in journal[journal.index(f"pod {twin.case['end']}"):]]
        for i, (name, event) in enumerate(ending):
            if name in twin.of_kind("sidecar") and event in SIGNALS:
                yield f"exits before the signal of {name}", str(sorted(other for other, what in ending[:i] if what == "exit"))


def volume_kind(twin: Twin, key: str) -> str:
    """What accepted.tsv needs to tell an intended difference from a similar one."""
    above = [path for path in twin.volume_kinds if f"{key}/".startswith(f"file {path}/")]
    return f" ({twin.volume_kinds[max(above, key=len)]})" if above else ""


def outcome(twin: Twin, status: Object, facts: Facts) -> tuple[str, str]:
    """Whether the container runs, and why not. If two pods differ in that, all their other differences follow from it."""
    if BLOCKED in facts:
        return "is blocked", "; ".join(sorted(twin.bed.obstacles(twin.pod)))
    for state in (state for c in container_statuses(status) for state in c["state"].values()):
        return state.get("reason", "runs").replace("ImagePullBackOff", "ErrImagePull"), state.get("message", "")
    return "has no status", ""


def from_inside(twin: Twin, status: Object) -> Facts:
    """For the cases of untidy.py, which have one container."""
    states = [c["state"] for c in container_statuses(status)]
    if states and states[0].get("waiting", {}).get("reason") == "ContainerCreating" and (obstacles := twin.bed.obstacles(twin.pod)):
        return {BLOCKED: str(sorted({re.sub(r'(: .*?(volume "[^"]*")|:).*', r" \2", text, flags=re.DOTALL) for text in obstacles}))}
    if not states or "running" not in states[0] or twin.journal()[-1:] == ["c0 exit"]:
        return {}
    if not twin.process or not twin.process.exists():
        twin.process = inside.find_process(twin.directory)
    facts = {"probe": twin.bed.requests.get(twin.name, "")}
    try:
        for key, value in inside.facts(twin.process) if twin.process else ():
            facts[key] = f"{facts[key]}\n{value}" if key in facts else value
    except OSError as e:
        return {"unreadable": str(e)}
    if twin.case.get("spec", {}).get("hostNetwork"):
        facts |= {f"/etc/hosts with hostNetwork, {line}": "present" for line in facts.pop("/etc/hosts", "").splitlines() if line}
    return {key + volume_kind(twin, key): value for key, value in facts.items()}


def state(twin: Twin, status: Object) -> Facts:
    for state in (state for c in container_statuses(status) for state in c["state"].values()):
        if re.search("unable to find user|no users found", state.get("message", "")):
            return {UNKNOWN_USER: state["reason"]}  # all else follows from this
    facts = dict([*flatten("status", status), *order(twin, twin.journal())])
    if "create" in twin.case:
        facts |= from_inside(twin, status)
    return anonymize(twin, {key + " of a blocked pod" * (BLOCKED in facts and "podIP" in key): value for key, value in facts.items()})


def zero_digits(match: re.Match[str]) -> str:
    return re.sub(r"\d", "0", match[0])


def logs(twin: Twin) -> Facts:
    facts = {}
    for name, c in twin.containers.items():
        try:
            text = twin.bed.api.logs(twin.pod, container=name, **c.get("logs", {}))
        except ApiError as e:
            text = f"{e.status} {e.message}"
        # limitBytes may cut a timestamp.
        facts[f"log of {name}"] = re.sub(r"\d{4}-[-\dT:.]*Z?", zero_digits, text)
    return anonymize(twin, facts)


def context(container: Object, key: str) -> str:
    """What accepted.tsv needs to tell an intended difference from a similar one."""
    return "".join(f" ({kind})" for mount in container.get("mounts", []) for kind in mount.get("volume", {})
                   if key == f"stat {mount['mountPath'].rstrip('/')}")


def check_reported_user(twin: Twin, facts: Facts) -> str:
    """containerd 1 reports no user, so the status is compared with the process."""
    user = twin.bed.status(twin.pod)["containerStatuses"][0].get("user", {}).get("linux", {})
    reported = [{user.get("uid")}, {user.get("gid")}, set(user.get("supplementalGroups", []))]
    actual = [set(map(int, facts.get(key, "").split())) for key in ("Uid", "Gid", "Groups")]
    return "correct" if reported == actual or not user and twin.node != NODES[0] else f"{reported} for {actual}"


def apply_image_group(twin: Twin, container: Object, facts: Facts) -> None:
    """Makes the group in the image's USER the primary one in upstream's facts, as differences.md describes."""
    group = container["image"].get("User", "").partition(":")[2].replace("extra", "2000")
    security = {**twin.case.get("spec", {}).get("securityContext", {}), **container["spec"].get("securityContext", {})}
    if twin.node == NODES[0] or not group or "Gid" not in facts or security.keys() & {"runAsUser", "runAsGroup"}:
        return
    primary = facts["Gid"].split()[0]
    for key in facts.keys() & GROUP_KEYS:
        facts[key] = re.sub(rf"\b{primary}\b", group, facts[key])


def view(twin: Twin) -> Facts:
    facts: Facts = {}
    for path in twin.directory.glob("*.view"):
        for line in path.read_text().splitlines():
            key, _, value = line.partition("=")
            if key == "/etc/resolv.conf" and value.startswith("options "):  # upstream's order is random
                value = " ".join(sorted(value.split()))
            if key == "/etc/hosts" and twin.case.get("spec", {}).get("hostNetwork"):
                key, value = f"/etc/hosts with hostNetwork, {value}", "present"
            facts[key] = f"{facts[key]}\n{value}" if key in facts else value
        if twin.containers[path.stem].get("exec"):
            try:
                output = pod_exec.run(twin.bed.api, twin.pod, "/bin/sh", "-c", "id -G; id -u; echo $HOME $PWD $A $TERM; umask")
                facts["groups of exec"], facts["exec"] = output.split("\n", 1)
            except RuntimeError as e:
                facts["exec"] = str(e)
        facts["user in the status"] = check_reported_user(twin, facts)
        apply_image_group(twin, twin.containers[path.stem], facts)
        facts |= {key: " ".join(sorted(set(facts[key].split()))) for key in facts.keys() & GROUP_KEYS}
        facts = {key + context(twin.containers[path.stem], key): value for key, value in facts.items()}
    return anonymize(twin, facts)
