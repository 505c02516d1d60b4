#!/usr/bin/env python3
"""Every streaming and proxy call of the Python client, enumerated from the client itself. The first argument names
the calls. KUBECONFIG names the cluster, in which tests/cluster/node/options.py has prepared the pods."""

import inspect
import json
import os
import re
import sys
from typing import Any, Callable

from kubernetes import client, config, watch
from kubernetes.client.rest import ApiException
from kubernetes.stream import portforward, stream

config.load_kube_config(os.environ["KUBECONFIG"])
core: Any = client.CoreV1Api()  # its calls are also found by name
NAMESPACE = "default"


def calls(api: Any, pattern: str) -> dict[str, Callable[..., Any]]:
    return {name: getattr(api, name) for name in dir(api) if re.fullmatch(pattern, name) and not name.endswith("_with_http_info")}


def check_exec(name: str, call: Callable[..., Any]) -> None:
    session = stream(call, "talker", NAMESPACE, command=["sh", "-c", "read a; echo $a; [ -t 0 ] || echo 'a;b&c' >&2; exit 5"],
                     stdin=True, stdout=True, stderr=True, tty=False, _preload_content=False)
    session.write_stdin(f"{name}\n")
    session.run_forever(timeout=60)
    assert (session.read_stdout(), session.read_stderr(), session.returncode) == (f"{name}\n", "a;b&c\n", 5), name
    assert "terminal" in stream(call, "talker", NAMESPACE, command=["sh", "-c", "[ -t 1 ] && echo terminal"], stdout=True, tty=True)


def check_attach(name: str, call: Callable[..., Any]) -> None:
    session = stream(call, "talker", NAMESPACE, stdin=True, stdout=True, stderr=True, tty=False, _preload_content=False)
    session.write_stdin(f"{name}\n")
    assert session.readline_stdout(timeout=60) == name
    session.close()


def check_port_forward(name: str, call: Callable[..., Any]) -> None:
    forward = portforward(call, "web", NAMESPACE, ports="8081,8080")
    connection = forward.socket(8080)
    connection.settimeout(60)
    connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
    response = b""
    while b"v1" not in response:
        part = connection.recv(4096)
        assert part, (name, response)
        response += part
    forward.close()


def check_proxy(name: str, call: Callable[..., Any]) -> None:
    """Pod, service and node all lead to a server that echoes the request line in a header."""
    port, node = os.environ["ECHO_PORT"], core.list_node().items[0].metadata.name
    target = [f"{node}:{port}"] if "_node_" in name else [f"host:{port}" if "_pod_" in name else "http:echo:plain", NAMESPACE]
    path = ["a/b c"] if name.endswith("_with_path") else []
    response = call(*target, *path, _preload_content=False)
    assert response.headers["echo"] == f"{name.split('_')[1].upper()} /{'a/b%20c' if path else ''}", (name, response.headers)
    if name == "connect_get_node_proxy_with_path":
        assert call(node, "healthz") == "ok" and "nodeName" in call(node, "stats/summary")


def connections() -> None:
    checks = {"exec": check_exec, "attach": check_attach, "portforward": check_port_forward, "proxy": check_proxy}
    found = calls(core, "connect_.*")
    assert len(found) >= 48, list(found)
    for name, call in found.items():
        checks[name.removesuffix("_with_path").split("_")[-1]](name, call)


def logs() -> None:
    lines = watch.Watch().stream(core.read_namespaced_pod_log, "talker", NAMESPACE, timestamps=True, since_seconds=3600)
    assert re.fullmatch(r"\d{4}-\S+Z ready", next(lines))
    check_attach("followed", core.connect_get_namespaced_pod_attach)
    assert any(line.endswith(" followed") for line in lines)
    read = core.read_namespaced_pod_log
    assert read("talker", NAMESPACE, follow=False, timestamps=False, previous=False, tail_lines=1) == "followed\n"
    assert read("talker", NAMESPACE, limit_bytes=4) == "read"
    try:
        raise AssertionError(read("talker", NAMESPACE, previous=True))
    except ApiException as e:
        assert "previous terminated container" in str(e.body), e


def check_watch(name: str, call: Callable[..., Any]) -> bool:
    """False: this version of the API is not served."""
    arguments = [NAMESPACE] if "namespace" in inspect.signature(call).parameters else []
    try:
        items = json.load(call(*arguments, _preload_content=False))["items"]
    except ApiException as e:
        assert e.status == 404, (name, e)
        return False
    response = call(*arguments, watch=True, allow_watch_bookmarks=True, _preload_content=False, _request_timeout=60)
    assert response.chunked, name
    if items:
        assert json.loads(next(watch.watch.iter_resp_lines(response)))["type"] == "ADDED", name
    response.close()
    return True


def watches() -> None:
    apis = [getattr(client, name)(core.api_client) for name in dir(client) if re.search(r"V\d\w*Api$", name)]
    served = [name for api in apis for name, call in calls(api, "list_(?!component_status).*").items() if check_watch(name, call)]
    assert len(served) >= 70 and "list_pod_for_all_namespaces" in served, served
    assert core.list_namespaced_pod(NAMESPACE, watch=False).items
    custom = watch.Watch().stream(client.CustomObjectsApi().list_cluster_custom_object, "machine.keelson.dev", "v1alpha1", "nodemachines")
    assert next(custom)["object"]["kind"] == "NodeMachine"


{"connections": connections, "logs": logs, "watches": watches}[sys.argv[1]]()
