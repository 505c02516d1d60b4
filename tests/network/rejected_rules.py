"""A rule that the kernel rejects is reported on its Service or pod, blocks no other, and is retried."""

import echo
import hosts
from echo import BOTH, by, call, make, server, slice_of
from pods import events
from testbed import Testbed, becomes, ipv6_of, says

PROGRAMS = ["socat", "nft"]
settings = echo.settings
# Only the process that has made a table with this flag may change it, until it exits.
LOCK = """f=/tmp/locked-$$; touch $f; echo $f
(echo 'delete table ip6 keelson; add table ip6 keelson { flags owner; }'; for i in $(seq 900); do [ -e $f ] && sleep 0.2; done) 2>/dev/null |
    nft -i >/dev/null 2>&1 &"""


def warnings(h: Testbed, name: str, reason: str) -> str:
    return events(h, name, type="Warning", reason=reason)


def nftables(h: Testbed) -> None:
    lock = h.on("node1", f"({LOCK}) 2>/dev/null </dev/null")
    try:
        says(lambda: h.on("node1", "nft list ruleset"), "flags owner")
        h.run(server("kept", "node1", host_port=7100))
        make(h, "both", "kept", **BOTH)
        says(lambda: warnings(h, "both", "FailedProxyRule"), f"node node1 rejected the rule for [{h.ips['both6']}]:80/TCP")
        says(lambda: warnings(h, "kept", "FailedHostPort"), ":7100/TCP")
        make(h, "later", "kept")
        for name in ("both", "later"):
            becomes(lambda: call(by(h, "node1", name))[0], "kept")
        becomes(lambda: warnings(h, "later", "FailedProxyRule").strip(), "")
    finally:
        h.on("node1", f"rm {lock}")
    becomes(lambda: call(by(h, "node1", "both6"))[0], "kept")
    becomes(lambda: call(ipv6_of(h.host("node1").address), 7100)[0], "kept")


def ipvs(h: Testbed) -> None:
    if "the kernel has no IPVS (CONFIG_IP_VS)" in h.log("node2", 10000):
        raise hosts.Unsupported("this kernel has no IPVS")
    h.run(server("good", "node2"))
    make(h, "multicast", selector=None, ports=[{"port": 80}])
    h.apply(slice_of("multicast", ["239.1.1.1"], echo.PORT))
    says(lambda: warnings(h, "multicast", "FailedProxyRule"), "IPVS: endpoint 239.1.1.1:7000: not a unicast address")
    make(h, "after", "good")
    becomes(lambda: call(by(h, "node2", "after"))[0], "good")
    h.apply(slice_of("multicast", [h.ips["good"]], echo.PORT))
    becomes(lambda: call(by(h, "node2", "multicast"))[0], "good")


STEPS = [
    ("rules that nftables rejects are reported, block no others, and are applied once it accepts them", nftables),
    ("an endpoint that IPVS rejects is reported, and blocks no other Service", ipvs),
]
