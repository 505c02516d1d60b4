#!/usr/bin/env python3
# binary: shipped
"""A store that is nearly full of large Secrets, under the clients that cost the most memory: docs/operate/memory.md."""

import base64
import http.client
import json
import os
import random
import re
import socket
import sys
from concurrent.futures import ThreadPoolExecutor

TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..")
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
from control import Control, expect, run
from waiting import DEADLINE

QUOTA_MIB = 64
COUNT = 60
SECRETS = "/api/v1/namespaces/default/secrets"
PROTOBUF = "application/vnd.kubernetes.protobuf"
DATA = random.Random(1).randbytes(700_000)
TEXT = base64.b64encode(DATA)
stalled: list[http.client.HTTPResponse] = []


def send(c: Control, method: str, path: str, body: str | None = None, accept: str = "*/*") -> http.client.HTTPSConnection:
    connection = http.client.HTTPSConnection("127.0.0.1", c.port, context=context, timeout=DEADLINE)
    connection.connect()
    connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 * 1024)
    connection.request(method, path, body, {"Accept": accept, "Content-Type": "application/merge-patch+json"})
    return connection


def stall(c: Control, path: str, accept: str = "*/*") -> http.client.HTTPResponse:
    """Reads only the head of the response."""
    response = send(c, "GET", path, accept=accept).getresponse()
    expect(response.status == 200, f"{path} as {accept}: status {response.status}")
    stalled.append(response)
    return response


def label(value: int) -> str:
    return json.dumps({"metadata": {"labels": {"round": str(value)}}})


def the_store_is_filled(c: Control) -> None:
    for i in range(COUNT):
        body = f'{{"metadata":{{"name":"s{i}"}},"data":{{"release":"{TEXT.decode()}"}}}}'
        status, _, response = c.request("POST", SECRETS, body, Content_Type="application/json")
        expect(status == 201, response[:300])


def it_is_listed_in_every_format(c: Control) -> None:
    expect(c.request("GET", SECRETS, accept=PROTOBUF)[2].count(DATA) == COUNT, "protobuf")
    expect(c.request("GET", SECRETS, accept="application/yaml")[2].count(TEXT) == COUNT, "YAML")
    expect(c.request("GET", SECRETS, accept_encoding="gzip")[2].count(TEXT) == COUNT, "gzip")


def it_is_rewritten_while_clients_stall(c: Control) -> None:
    revision = json.loads(c.request("GET", "/api/v1/services")[2])["metadata"]["resourceVersion"]
    watches = [stall(c, f"{SECRETS}?watch=1&resourceVersion={revision}") for _ in range(50)]
    for number in range(2):
        for path in ("/api/v1/namespaces", SECRETS):
            expect(c.request("GET", path + "?limit=1")[0] == 200, path)
        for query in ("", "?watch=1"):
            for accept in (PROTOBUF, "application/yaml"):
                stall(c, SECRETS + query, accept)
        for i in range(COUNT):
            status, _, body = c.request("PATCH", f"{SECRETS}/s{i}", label(number), Content_Type="application/merge-patch+json")
            expect(status == 200, body[:300])
    for watch in watches:  # one that is refused for its revision has status 200 too
        start = watch.read(200)
        expect(start.startswith(b'{"type":"MODIFIED"'), start)


def a_burst_of_large_writes_is_stored_or_told_to_retry(c: Control) -> None:
    def write(i: int) -> int:
        response = send(c, "PATCH", f"{SECRETS}/s{i}", label(9) + " " * 1_000_000).getresponse()
        body = response.read()
        expect(response.status == 200 or response.getheader("Retry-After"), body[:300])
        return response.status
    with ThreadPoolExecutor(COUNT) as pool:
        expect(200 in list(pool.map(write, range(COUNT))), "no write succeeded")


def the_collection_is_deleted(c: Control) -> None:
    status, _, body = c.request("DELETE", SECRETS)
    expect(status == 200 and not json.loads(c.request("GET", SECRETS)[2])["items"], body[:300])


def control_stayed_within_the_documented_memory(c: Control) -> None:
    with open(os.path.join(TOP, "docs", "operate", "memory.md")) as page:
        factor, extra = re.findall(r"\*\*(\d+) times the quota plus (\d+) MiB\*\*", page.read())[0]
    with open(f"/proc/{c.roles()['control']}/status") as status:
        peak = int(re.findall(r"VmHWM:\s*(\d+)", status.read())[0]) // 1024
    print(f"# peak: {peak} MiB")
    expect(peak <= int(factor) * QUOTA_MIB + int(extra), f"{peak} MiB")


if __name__ == "__main__":
    control = Control()
    config = os.path.join(control.data, "keelson.yaml")
    with open(config, "w") as f:
        f.write(f"store:\n  quota: {QUOTA_MIB}Mi\n")
    os.chmod(config, 0o644)
    control.options = ("--config", config)
    control.start()
    context = control.tls()
    run(control, [(step.__name__.replace("_", " "), step) for step in (
        the_store_is_filled, it_is_listed_in_every_format, it_is_rewritten_while_clients_stall,
        a_burst_of_large_writes_is_stored_or_told_to_retry, the_collection_is_deleted, control_stayed_within_the_documented_memory)])
