"""A crash on the appliance reaches the serial console, where tests/lib/incidents.py notices it."""
import incidents
import mischief
from control import expect
from guest import Guest
from pods import until


def planted_crash(g: Guest) -> None:
    g.host(mischief.FIND_ROLE + "kill -SEGV $(role dns)")
    found = until(incidents.take, bool)
    expect("error init: dns was killed by signal 11" in found, found)


STEPS = [("a process that crashes is noticed", planted_crash)]
