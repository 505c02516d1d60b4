"""The testbed with appliances in QEMU, whose NICs are taps at the same two links."""

import socket

import hosts
import incidents
from appliances import Appliances
from testbed import FAR_MTU, PODS, Testbed, ipv6_of, merge, pod, process_of, router_of

# Not by kubectl exec: the role to be killed may carry that very call.
KILLER = "exec nc -ll -p 9 -e sh -c 'read pid; kill -9 $pid'"


class Guests(Appliances, Testbed):
    appliance = True

    def lay_network(self) -> None:
        Testbed.lay_network(self)

    def configure(self, h: hosts.Host, text: str) -> None:
        merge(self.settings[h.name], {"network": {"addresses": [f"{h.address}/24", f"{ipv6_of(h.address)}/64"],
                                                  "gateway": router_of(h.address), "gateway6": ipv6_of(router_of(h.address))}})
        self.write_config(h.name, text)

    def nic_mtu(self, name: str) -> int:
        return FAR_MTU if name == "node3" else 1500

    def load(self, archive: str) -> None:
        """And on each node a pod of its name, which `on` works through."""
        super().load(archive)
        self.run(*(pod(h.name, h.name, KILLER,
                       {"securityContext": {"privileged": True}, "ports": []}, hostNetwork=True, hostPID=True)
                   for h in self.hosts.values()))

    def on(self, node: str, script: str) -> str:
        return self.shell(node, script)

    def shell(self, name: str, script: str) -> str:
        lasting = name in self.nodes or name in PODS
        return self.in_pod(name, script).strip() if lasting else super().shell(name, script)

    def kill_role(self, node: str, role: str) -> None:
        pid = process_of(role, self.on(node, "ps -o pid,ppid,args"))
        incidents.expect_kill(role)
        with socket.create_connection((self.host(node).address, 9), 30) as s:
            s.sendall(f"{pid}\n".encode())
            s.recv(1)
        self.close_shells()
