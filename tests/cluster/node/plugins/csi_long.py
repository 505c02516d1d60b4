#!/usr/bin/env python3
# timeout: 900
"""CSI volumes in scenarios that wait for the kubelet's real timeouts. Needs root. Arguments select steps."""
from csi_cluster import PUBLISH, STAGE, Cluster, content, run
from pods import same
from waiting import until


def an_offline_restart_mounts_only_what_needs_no_attachment_or_secret(h: Cluster) -> None:
    secret = {"nodePublishSecretRef": {"name": "publish", "namespace": "default"}}
    volumes = {"plain": h.claim(h.share, "plain"), "secret": h.claim(h.share, "secret", source=secret),
               "attached": h.claim(h.disk, "attached")}

    def starts() -> list[int]:
        return [len(content(volume).split()) for volume in volumes.values()]

    for name in volumes:
        h.run_pod(name, name, "echo started >>/v/file")
    until(h.offline_copies, lambda text: text.count('"phase":"Running"') == 3 and '"attachRequired":false' in text
               and '"volumesAttached":[{' in text)
    h.power_off()
    h.cut("node2")
    calls = len(h.disk.calls(STAGE, PUBLISH))
    h.start("node2", wait=False)
    until(lambda: "node" in h.roles("node2"))
    h.start_drivers()
    until(lambda: h.log("node2", 200), lambda log: "cannot verify that it is attached" in log and "fetching nodePublishSecretRef" in log, 150)
    same(until(starts, lambda counts: counts[0] == 2), [2, 1, 1])
    same(len(h.disk.calls(STAGE, PUBLISH)), calls)
    h.heal()
    until(starts, lambda counts: counts == [2, 2, 2], 200)


def a_call_that_hangs_is_reported_and_times_out(h: Cluster) -> None:
    volume = h.claim(h.disk, "slow")
    fault = h.disk.hang(STAGE, volume=volume.id)
    h.add_pod("slow", "slow")
    h.wait_event("slow", "SlowVolumeOperation", STAGE)
    until(lambda: h.events("slow"), lambda text: "FailedMount" in text, 200)
    fault.release()
    h.wait_running("slow")


if __name__ == "__main__":
    run(an_offline_restart_mounts_only_what_needs_no_attachment_or_secret, a_call_that_hangs_is_reported_and_times_out)
