"""The appliance's processes have the rights of docs/security/confinement.md."""
import errno
import subprocess
import tempfile

import confinement
import mischief
from control import expect
from guest import Guest
from pods import until

INSPECTOR = "/host/state/tools/inspect_process"


def documented_rights(g: Guest) -> None:
    with tempfile.NamedTemporaryFile() as program:
        confinement.build_inspector(program.name)
        with open(program.name, "rb") as file:
            subprocess.run(g.kubectl_argv("node1", "exec", "-i", "inspector", "--", "sh", "-c", f"cat >{INSPECTOR}; chmod +x {INSPECTOR}"),
                           input=file.read(), check=True, timeout=120)
    names = "lease journal keys control node dns"
    records = confinement.parse(g.host(f"{mischief.FIND_ROLE} for name in {names}; do {INSPECTOR} show $(role $name); done"))
    expect([confinement.process_name(record) for record in records] == names.split(), records)
    problems = [text for record in records for text in confinement.differences(record, confinement.process_name(record))]
    expect(not problems, problems)
    results = g.host(f"touch /host/tmp/canary; chmod 644 /host/tmp/canary; {mischief.FIND_ROLE}"
                     f"for name in {names}; do {INSPECTOR} open /tmp/canary $(role $name); done; rm /host/tmp/canary")
    expect(results.split() == [str(errno.EACCES)] * len(records), f"opening a world-readable file gives {results.split()}")


def own_directories(g: Guest) -> None:
    until(lambda: g.host("find /host/state/lease /host/state/journal -type f -size +0 ! -name '.*'"),
          lambda files: "/lease/" in files and "/journal/" in files)


STEPS = [("the appliance's processes have the documented rights", documented_rights),
         ("lease and journal can write their own directories", own_directories)]
