"""A test's steps, and the TAP line of each."""

import traceback

import incidents


class Skip(Exception):
    """This machine cannot run the step."""


def attempt(name, step, *arguments):
    """Calls the step and prints its result; false if it failed. An incident (incidents.py) fails it too."""
    problems, skipped = [], ""
    try:
        step(*arguments)
    except Skip as e:
        skipped = f" # SKIP {e}"
    except Exception as e:
        kind = "" if isinstance(e, (AssertionError, RuntimeError)) else f"{type(e).__name__}: "
        place = traceback.extract_tb(e.__traceback__)[-1]
        text = str(e)[:1500] or f"{place.filename}:{place.lineno}: {place.line}"
        problems.append(f"{kind}{text} {getattr(e, 'stderr', None) or ''}".strip())
    if found := incidents.take():
        problems.insert(0, found)
    print(f"not ok {name}: {'; '.join(problems)}" if problems else f"ok {name}{skipped}", flush=True)
    return not problems


def run(steps, *arguments):
    """For tests without a cluster of their own: attempts each function under its name; the exit status."""
    return int(not all([attempt(step.__name__.replace("_", " "), step, *arguments) for step in steps]))
