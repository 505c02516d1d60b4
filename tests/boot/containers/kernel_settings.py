"""What a distribution's init system sets up, and `kernel:` of keelson.yaml. kernel_settings_long.py changes it."""
from control import expect
from guest import Guest
from pods import same, until

ORDER = 1


def configure(g: Guest) -> None:
    g.settings["kernel"] = {"sysctls": {"net.core.rmem_max": 7500000}, "modules": ["sg"], "blocked_modules": ["geneve"],
                          "module_options": {"sg": "def_reserved_size=65536"}, "offloads": {"eth0": {"gro": False}}}


def distribution(g: Guest) -> None:
    same(g.host("cd /host/dev; readlink fd; readlink stdin; readlink stdout; readlink stderr").split(),
         ["/proc/self/fd", *(f"/proc/self/fd/{n}" for n in range(3))])
    mounts = {(line.split()[1], line.split()[2]) for line in g.host("cat /proc/1/mounts").splitlines()}
    wanted = {("/sys/fs/bpf", "bpf"), ("/sys/kernel/tracing", "tracefs"), ("/sys/kernel/debug", "debugfs"),
              ("/sys/kernel/security", "securityfs"), ("/dev/hugepages", "hugetlbfs")}
    same(wanted - mounts, set())
    until(lambda: g.host("stat -c '%a %g' /host/dev/ttyS0 /host/dev/vhost-net"), lambda found: found == "660 20\n660 993\n")
    same(g.host("sysctl -n fs.protected_regular net.ipv4.conf.eth0.promote_secondaries").split(), ["2", "1"])


def from_the_file(g: Guest) -> None:
    same(g.host("sysctl -n net.core.rmem_max; cat /sys/module/sg/parameters/def_reserved_size").split(), ["7500000", "65536"])
    g.host("! chroot /host /sbin/modprobe geneve && ! ip link add g0 type geneve && test ! -e /sys/module/geneve")
    expect("kernel.offloads" not in g.console(), g.console()[-2000:])


def rejected_value(g: Guest) -> None:
    sysctls = {"net.core.rmem_max": 1000000, "net.core.wmem_max": 1000000, "vm.swappiness": "high"}
    read = "sysctl -n net.core.rmem_max net.core.wmem_max"
    before = g.host(read)
    g.apply({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": "bad"},
             "spec": {"config": {"kernel": {"sysctls": sysctls}}}})
    status = until(lambda: g.get("nodemachine", "node1")["status"]["configuration"], lambda s: s.get("phase") == "Reverted")
    expect('rejects "high" for /proc/sys/vm/swappiness' in status["message"], status["message"])
    until(lambda: g.host(read), lambda now: now == before)
    g.api().delete("nodeconfiguration", "bad")


STEPS = [("the node has the links, mounts, device groups and sysctls of a distribution", distribution),
         ("sysctls and modules follow keelson.yaml", from_the_file),
         ("a sysctl that the kernel rejects reverts its whole change", rejected_value)]
