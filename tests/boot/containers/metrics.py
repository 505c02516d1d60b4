"""The kubelet's metrics, as a scraper with a token reads them at port 10250."""
import http.client
import re
import ssl
import subprocess

from api_client import ALL_NAMESPACES
from control import expect
from guest import Guest
from pods import until

ORDER = -1
MIB = 1 << 20
WORK = "dd if=/dev/zero of=/dev/shm/x bs=64k count=128; dd if=/dev/zero of=/x bs=64k count=16; cp /x /v/x; sync; " \
       "ping -c 1 -s 30000 10.244.0.1; while :; do :; done"
tokens = {"nobody": "", "forged": "a.b.c"}


def ask(g: Guest, path: str, who: str = "scraper", method: str = "GET") -> tuple[int, str]:
    with open(f"{g.dir}/env") as env:
        port = int(re.findall(r"API_PORT=(\d+)", env.read())[0]) + 1
    c = http.client.HTTPSConnection("127.0.0.1", port, context=ssl._create_unverified_context(), timeout=60)
    c.request(method, path, "x" if method == "POST" else None, {"Authorization": f"Bearer {tokens[who]}"})
    answer = c.getresponse()
    return answer.status, answer.read().decode()


def scrape(g: Guest, path: str) -> str:
    status, text = ask(g, path)
    expect(status == 200, text)
    checked = subprocess.run(["promtool", "check", "metrics"], input=text, text=True, capture_output=True)
    expect(checked.returncode in (0, 3), checked.stderr)  # 3: upstream's names are not to its taste
    series = re.findall(r"^\w+(?:{.*})?", text, re.M)
    expect(len(series) == len(set(series)), f"a series comes twice in {path}")
    return text


def value(text: str, name: str, **labels: str) -> float:
    found = [float(number) for own, number in re.findall(rf"^{name}({{.*}})? (\S+)", text, re.M)
             if all(f'{key}="{wanted}"' in own for key, wanted in labels.items())]
    expect(len(found) == 1, f"{name} {labels}: {found}")
    return found[0]


def rights(g: Guest) -> None:
    g.apply(g.pod("measured", WORK, {"emptyDir": {}}, {"resources": {"limits": {"cpu": "100m", "memory": "64Mi"}},
                                                       "readinessProbe": {"tcpSocket": {"port": 9}, "periodSeconds": 1}}))
    g.k("create", "serviceaccount", "scraper")
    g.k("create", "clusterrole", "scraper", "--verb=get", "--resource=nodes/metrics")
    g.k("create", "clusterrolebinding", "scraper", "--clusterrole=scraper", "--serviceaccount=default:scraper")
    tokens.update({name: g.api().token(name) for name in ("scraper", "default")})
    until(lambda: ask(g, "/metrics")[0], lambda status: status == 200)
    seen = {who: ask(g, "/metrics", who)[0] for who in tokens}
    expect(seen == {"nobody": 401, "forged": 401, "default": 403, "scraper": 200}, str(seen))
    for path, status in (("/stats/summary", 403), ("/pods", 403), ("/containerLogs/default/inspector/c", 401)):
        expect(ask(g, path)[0] == status, path)
    expect(ask(g, "/images/load", method="POST")[0] == 401, "nothing is written")


def cgroups(g: Guest) -> None:
    until(lambda: ask(g, "/metrics/cadvisor")[1],
          lambda t: value(t, "container_network_transmit_bytes_total", pod="measured", interface="eth0") > 30000)
    text = scrape(g, "/metrics/cadvisor")
    for container in ("c", ""):
        for name, least, most in (("spec_memory_limit_bytes", 64 * MIB, 64 * MIB), ("spec_cpu_quota", 10000, 10000),
                                  ("memory_working_set_bytes", 8 * MIB, 16 * MIB), ("cpu_usage_seconds_total", 0.01, 30),
                                  ("cpu_cfs_periods_total", 1, 3000), ("fs_writes_bytes_total", MIB, 16 * MIB),
                                  ("pressure_cpu_waiting_seconds_total", 0.001, 300), ("threads", 1, 4)):
            seen = value(text, f"container_{name}", pod="measured", container=container)
            expect(least <= seen <= most, f"{name} of {container!r}: {seen}")
    expect(value(text, "container_memory_working_set_bytes", id="/") < value(text, "machine_memory_bytes"), "the machine")
    line = r'^container_memory_working_set_bytes{container="c",namespace="default",pod="measured"} \d{7,8} \d{13}$'
    expect(re.search(line, scrape(g, "/metrics/resource"), re.M), "as metrics-server reads it")


def summary(g: Guest) -> None:
    told = g.get("node", "node1/proxy/stats/summary")
    pod = next(p for p in told["pods"] if p["podRef"]["name"] == "measured")
    one, volume = pod["containers"][0], next(v for v in pod["volume"] if v["name"] == "v")
    expect([part["usedBytes"] // MIB for part in (one["rootfs"], volume, pod["ephemeral-storage"])] == [1, 1, 2], str(pod))
    expect(one["memory"]["availableBytes"] + one["memory"]["workingSetBytes"] == 64 * MIB, str(one))
    expect(pod["network"]["txBytes"] > 30000 and told["node"]["cpu"]["psi"]["some"]["total"] > 0, str(told))
    _, cpu, memory = g.k("top", "pod", "measured", "--no-headers").split()
    expect(0 < int(cpu.removesuffix("m")) < 250 and 8 <= int(memory.removesuffix("Mi")) <= 16, f"{cpu} {memory}")


def system_containers(g: Guest) -> None:
    before = scrape(g, "/metrics/cadvisor")
    found = {c["name"]: c for c in g.get("node", "node1/proxy/stats/summary")["node"]["systemContainers"]}
    after = scrape(g, "/metrics/cadvisor")
    expect(sorted(found) == ["kubelet", "pods", "runtime"], str(found))
    for name, cgroup in ("kubelet", "/keelson/node"), ("runtime", "/keelson/runtime"):
        least, most = (value(text, "container_cpu_usage_seconds_total", id=cgroup) for text in (before, after))
        cpu, memory = found[name]["cpu"], found[name]["memory"]
        expect(0 < least <= cpu["usageCoreNanoSeconds"] / 1e9 <= most, f"{name}: {least}, {cpu}, {most}")
        expect(0 < memory["rssBytes"] < min(memory["usageBytes"], 64 * MIB), f"{name}: {memory}")


def own_work(g: Guest) -> None:
    until(lambda: scrape(g, "/metrics/probes"),
          lambda t: value(t, "prober_probe_total", pod="measured", probe_type="Readiness", result="failed") >= 1)
    running = len(g.api().list("pods", ALL_NAMESPACES, fieldSelector="status.phase=Running"))
    text = scrape(g, "/metrics")
    expect(value(text, "kubelet_running_pods") == running and value(text, "kubelet_pod_start_duration_seconds_count") >= 2, text)
    g.delete("measured")


STEPS = [("metrics are open to whom RBAC lets at nodes/metrics, and nothing else is", rights),
         ("cadvisor's and the resource metrics tell what a container and its pod use", cgroups),
         ("the summary and kubectl top tell the same, and disks", summary),
         ("the summary has the usage of the kubelet and the runtime", system_containers),
         ("probes, running pods and their starts are counted", own_work)]
