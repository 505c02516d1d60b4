"""An appliance whose first keelson.yaml is invalid is corrected over the network, and then serves the log of both boots.
The guest of one_machine_long.py starts this way."""

import io
import re
import tarfile

from rescue_guest import LOGS, RESCUE, Guest, pages

ERROR = r"error init: keelson\.yaml: .*line \d+"


def a_node_with_an_invalid_file_serves_its_log(g: Guest) -> None:
    g.put_unchecked(g.config + "pods: {max_pods: [\n")
    g.boot()
    g.wait(r"port 10270 +cluster certificate, pin sha256//")
    g.wait(r"addresses +10\.0\.2\.15")
    assert " on node1\n" in g.shell.run(RESCUE, "2. Connect")
    output = g.shell.run(RESCUE, "3. Read the log")
    assert re.search(ERROR, output), output
    assert not re.search(r"(keys|control|node) +(starting|running)", g.console()), g.console()


def it_takes_the_corrected_file_and_becomes_ready(g: Guest) -> None:
    (g.shell.dir / "keelson.yaml").write_text(g.config)
    assert "the node reboots" in g.shell.run(RESCUE, "4. Replace keelson.yaml")
    g.wait("Keelson: restarting")
    g.wait_ready(after=g.console().index("Keelson: restarting"))


def the_api_serves_this_boot_and_the_one_before(g: Guest) -> None:
    assert '<a href="boot-1/">' in g.logs("") and "boot-2" not in g.logs("")
    before = g.shell.run(LOGS, "Read the previous boot")
    assert "PUT /configuration by kubernetes-admin" in before and re.search(ERROR, g.logs("boot-1/init.log")), before
    lines = g.logs("all.log").splitlines()
    assert all(re.match(r"\d{4}-\S+Z (error|warning|info|debug) \w+: ", line) for line in lines), lines
    assert sum("kernel: Linux version" in line for line in lines) == 1 and not any("missing here" in line for line in lines), lines
    middle = lines[len(lines) // 2]
    since = g.logs(f"?query=all&sinceTime={middle.split()[0]}").splitlines()
    assert middle in since and lines[0] not in since, since
    assert "there is no log of boot -2" in g.shell.script(
        "kubectl get --raw '/api/v1/nodes/node1/proxy/logs/?query=all&boot=-2' 2>&1 || true")
    g.shell.check_all_run(pages.RESCUE_BOOT)


def the_bundle_has_both_boots_and_not_the_ca_key(g: Guest) -> None:
    g.shell.run(LOGS, "Collect a support bundle")
    with tarfile.open(fileobj=io.BytesIO((g.shell.dir / "node1-support.tar.gz").read_bytes())) as archive:
        files = {member.name: file.read().decode() for member in archive if (file := archive.extractfile(member))}
    assert re.search(ERROR, files["support-bundle/logs/boot-1/all.log"]) and "Linux version" in files["support-bundle/logs/all.log"]
    key = re.search(r"PRIVATE KEY-----(?:\\n|\s)+([A-Za-z0-9+/]{60})", g.config)
    assert key and not any(key[1] in text for text in files.values())


STEPS = [a_node_with_an_invalid_file_serves_its_log, it_takes_the_corrected_file_and_becomes_ready,
         the_api_serves_this_boot_and_the_one_before, the_bundle_has_both_boots_and_not_the_ca_key]
