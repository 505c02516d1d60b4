"""Rule sets laid out as kube-proxy's modes iptables and nftables lay out ClusterIP Services: a chain for each
Service and for each endpoint, found by a list in one and by a map in the other. Without their comments
and filter rules, which would only add to their cost."""

import ipaddress
from typing import Iterable

FIRST = ipaddress.IPv4Address("10.100.0.1")
PODS = "10.244.0.0/16"
# For each new map the kernel walks all others, so 30,000 would load for many minutes. Further Services draw by two rules.
OWN_MAPS = 10000
Backends = tuple[str, str]


class Iptables:
    name = "iptables"
    load_command, change_command = ["iptables-nft-restore"], ["iptables-nft-restore", "--noflush"]
    frame = """:MARK-MASQ - [0:0]
-A PREROUTING -j SERVICES
-A MARK-MASQ -j MARK --or-mark 0x4000
-A POSTROUTING -m mark --mark 0x4000/0x4000 -j MASQUERADE
"""

    def loads(self, have: int, count: int, backends: Backends) -> Iterable[tuple[int, str]]:
        """Inputs, each with the number of Services after it. All at once, which is far quicker than adding."""
        yield count, self.sync(range(count), count, backends).replace("-A ", self.frame + "-A ", 1)

    def sync(self, changed: Iterable[int], count: int, backends: Backends) -> str:
        """A partial sync leaves out the chains of unchanged Services, but has the whole list."""
        chains, rules = ["SERVICES"], [f"SERVICES -d {FIRST + n} -p tcp --dport 80 -j SVC-{n}" for n in range(count)]
        for n in changed:
            chains.append(f"SVC-{n}")
            rules.append(f"SVC-{n} ! -s {PODS} -d {FIRST + n} -p tcp --dport 80 -j MARK-MASQ")
            for ip, chance in zip(backends, ("-m statistic --mode random --probability 0.5", "")):
                chain = f"SEP-{n}-{ip}"
                chains.append(chain)
                rules += [f"SVC-{n} {chance} -j {chain}", f"{chain} -s {ip} -j MARK-MASQ",
                          f"{chain} -p tcp -j DNAT --to-destination {ip}:8080"]
        return "\n".join(["*nat", *(f":{c} - [0:0]" for c in chains), *(f"-A {r}" for r in rules), "COMMIT\n"])


class Nftables:
    name = "nftables"
    load_command = change_command = ["nft", "-f", "-"]
    frame = """table ip proxy {
    map service-ips { type ipv4_addr . inet_proto . inet_service : verdict; }
    chain mark-masq { mark set mark or 0x4000; }
    chain services { ip daddr . meta l4proto . th dport vmap @service-ips; }
    chain before { type nat hook prerouting priority -100; jump services; }
    chain after { type nat hook postrouting priority 100; mark and 0x4000 != 0 masquerade; }
}
"""

    def loads(self, have: int, count: int, backends: Backends) -> Iterable[tuple[int, str]]:
        for first in range(have, count, 2000):
            more = range(first, min(count, first + 2000))
            yield more.stop, ("" if first else self.frame) + self.sync(more, count, backends)

    def sync(self, changed: Iterable[int], count: int, backends: Backends) -> str:
        lines = []
        for n in changed:
            rules = {f"endpoint-{n}-{ip}": [f"ip saddr {ip} jump mark-masq", f"meta l4proto tcp dnat to {ip}:8080"] for ip in backends}
            choice = ", ".join(f"{i} : goto {chain}" for i, chain in enumerate(rules))
            one, other = rules
            draw = [f"numgen random mod 2 vmap {{ {choice} }}"] if n < OWN_MAPS else [f"numgen random mod 2 0 goto {one}", f"goto {other}"]
            rules[f"service-{n}"] = [f"ip daddr {FIRST + n} tcp dport 80 ip saddr != {PODS} jump mark-masq", *draw]
            for chain, own in rules.items():
                lines += [f"add chain ip proxy {chain}", f"flush chain ip proxy {chain}", *(f"add rule ip proxy {chain} {r}" for r in own)]
            lines.append(f"add element ip proxy service-ips {{ {FIRST + n} . tcp . 80 : goto service-{n} }}")
        return "\n".join(lines) + "\n"
