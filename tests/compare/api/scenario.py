"""Plays the requests of one object on both servers, and reduces those that end in a difference."""

from typing import NamedTuple

import custom_notes
import differences
import notes
import protobuf
from session import METHODS, Session, new_name
from shrink import shrink_json, shrink_list

DIVERGED = ("refused", "accepted", "object", "owners", "wrote")  # after which the servers hold different objects
NEWER_FIELD = "changes this field"  # in a reason of accepted.tsv: the scenario goes on


class Finding(NamedTuple):
    difference: differences.Difference
    line: str
    history: list  # of (step, upstream's result): those that succeeded, and last the one that differs


def play(servers, generator, length, accepted, compare_reviews=lambda *sessions: []):
    """The number of requests, and at most one finding for each. Ends with a watch, unless the objects diverge."""
    kind, name, history, findings, requests = generator.kind, new_name(), [], [], 0
    with Session(servers[0], kind.resource, name) as upstream, Session(servers[1], kind.resource, name) as keelson:
        while requests < length + bool(upstream.first_version):
            step = generator.step(upstream.stored) if requests < length else generator.watch()
            requests += 1
            before, expected, actual = upstream.stored, upstream.send(step), keelson.send(step)
            in_results = notes.by_cause(kind, list(differences.between(step, expected, actual)), expected, actual)
            in_reviews = compare_reviews(upstream, keelson)
            found = [Finding(d, d.line(kind.label, step) + custom_notes.notes(generator, step, d, expected, actual, before), [*history, (step, expected)])
                     for d in in_results + (in_reviews if expected.status < 300 else [])]
            found = [f._replace(line=f.line + notes.of_difference(generator, f.difference, f.history, actual)) for f in found]
            others = [f for f in found if NEWER_FIELD not in (accepted(f.line) or "")]
            # Later aspects follow from the first.
            findings += sorted((f for f in others if f.difference.aspect == others[0].difference.aspect),
                               key=lambda f: bool(accepted(f.line)))[:1] or found[:1]
            if any(f.difference.aspect in DIVERGED for f in others):
                break
            if expected.status < 300:
                generator.accepted(step)
                history.append((step, expected))
        else:
            if upstream.stored and not kind.custom and generator.chance(0.3):
                for step, expected, actual in protobuf.exchange(upstream, keelson, generator.pick(["", *{"status"} & {*kind.subresources}])):
                    requests += 1
                    steps = [*history, (step, expected)]
                    findings += [Finding(d, d.line(kind.label, step) + notes.of_difference(generator, d, steps, actual), steps)
                                 for d in notes.by_cause(kind, list(differences.between(step, expected, actual)), expected, actual)]
    return requests, findings


def results(server, resource, steps):
    with Session(server, resource) as session:
        return [session.send(step) for step in steps]


def shrink(servers, kind, finding):
    """Drops steps and fields while the last step still differs in the same way."""
    def signature(d):
        return d.aspect, d.where, d.aspect in ("refused", "accepted", "code", "causes") and differences.brief(d[2:], 70)

    def differs(steps):
        last = [results(server, kind.resource, steps)[-1] for server in servers]
        return signature(finding.difference) in map(signature, notes.by_cause(kind, list(differences.between(steps[-1], *last)), *last))

    *steps, last = (step for step, _ in finding.history)
    if last.verb not in (*METHODS, "list"):
        return [*steps, last]
    steps = [*shrink_list(steps, lambda rest: differs([*rest, last])), last]
    for i, step in reversed(list(enumerate(steps))):
        steps[i] = step._replace(body=shrink_json(step.body, lambda body: differs([*steps[:i], step._replace(body=body), *steps[i + 1:]]),
                                                  ("apiVersion", "kind", "name", "image", "op", "path", "value")))
    return steps
