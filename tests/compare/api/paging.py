"""Reads a collection in pages while it changes, and then deletes a part of it."""

import json
import random
import urllib.parse

from differences import Difference, unequal
from generator import PARTIAL, TABLE
from session import PATCHES

NAMES = ["a", "a-a", "a.a", "a0", "aa", "b", "b-0", "b.b", "c", "0", "z"]  # around "/" in the order of keys


def page(response):
    body = json.loads(response.body)
    items = [row["object"] for row in body.get("rows") or []] + (body.get("items") or [])
    return {"status": response.status, "kind": body["kind"], "remaining": body["metadata"].get("remainingItemCount"),
            "items": [[item["metadata"].get(k) for k in ("namespace", "name", "labels")] for item in items]}, body["metadata"].get("continue")


def transcript(server, seed):
    """Each list request, and what it returned."""
    rng = random.Random(seed)
    namespaces = [f"pages{seed}{suffix}" for suffix in ("", "-a", "a")[:rng.choice([1, 1, 3])]]

    def write(rng):
        path = f"/api/v1/namespaces/{rng.choice(namespaces)}/secrets/{(name := rng.choice(NAMES))}"
        secret = {"apiVersion": "v1", "kind": "Secret", "type": f"t{len(name)}",
                  "metadata": {"name": name, "labels": {"case": str(seed), "a": rng.choice("xy")}}}
        if rng.random() < 0.25:
            server.send("DELETE", path)
        else:
            server.send("PATCH", path + "?fieldManager=a", json.dumps(secret), PATCHES["apply"])

    for name in namespaces:
        server.send("POST", "/api/v1/namespaces", json.dumps({"metadata": {"name": name}}))
    for _ in range(rng.randint(0, 14)):
        write(rng)
    own = f"/api/v1/namespaces/{namespaces[0]}/secrets?"
    selection = rng.choice([{}, {}, {"labelSelector": "a=x"}, {"fieldSelector": "type!=t1"}, {"fieldSelector": "metadata.name!=b"}])
    path, query = (own, selection) if len(namespaces) == 1 else ("/api/v1/secrets?", {**selection, "labelSelector": f"case={seed}"})
    accept, token = rng.choice(["application/json", TABLE, PARTIAL]), ""
    while token is not None:
        limited = {**query, "limit": rng.choice([1, 2, 2, 3, 5, 0])}
        result, token = page(server.send("GET", path + urllib.parse.urlencode({**limited, "continue": token}), accept=accept))
        if result["items"] or not query:  # a selection may end with an empty page
            yield f"list {limited}", result
            write(rng)
    for query in selection, {}:
        yield f"deletecollection {query}", page(server.send("DELETE", own + urllib.parse.urlencode(query)))[0]


def compare(servers, seed):
    """The number of requests, and the first difference or None."""
    expected, actual = (list(transcript(server, seed)) for server in servers)
    found = (f"paging {a[0]} {Difference('paging', *d).sides()}" for a, b in zip(expected, actual) for d in unequal(list(a), list(b)))
    return len(expected), next(found, None)
