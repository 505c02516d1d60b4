#!/usr/bin/env python3
"""The commands find their cluster and credentials as kubectl does. The server is a mock that records who called."""

import base64
import json
import select
import socket
import socketserver
import sys
import tempfile
import textwrap
import threading
from pathlib import Path
from typing import Any

from mock_api import MockAPI, Request, failure, items

import steps

ANY = {"GET *": items()}


def call(api: MockAPI, *words: Any, **env: Any) -> Request:
    api.script(ANY)
    api.run("token", "list", *words, **env)
    return api.requests[-1]


def refusal(api: MockAPI, *words: Any, **env: Any) -> str:
    api.script(ANY)
    output = api.run("token", "list", *words, status=1, **env)
    assert not api.requests, f"{words}: a request was sent"
    return output


def with_user(api: MockAPI, user: Any) -> Request:
    return call(api, KUBECONFIG=api.write_kubeconfig("user/config", user=user))


def the_flag_beats_the_variable_beats_the_home_directory(api: MockAPI) -> None:
    api.write_kubeconfig(".kube/config", user={"token": "home"})
    flagged = api.write_kubeconfig("flagged", user={"token": "flag"})
    assert call(api).user == "alice"
    assert call(api, "--kubeconfig", flagged).headers["authorization"] == "Bearer flag"
    for unset in None, "":
        assert call(api, KUBECONFIG=unset).headers["authorization"] == "Bearer home"
    api.run(f"--kubeconfig={flagged}", "--context", "c", "token", "list")
    assert api.requests[-1].headers["authorization"] == "Bearer flag", "flags before the command"
    assert "missing" in refusal(api, "--kubeconfig", "missing")
    assert "no kubeconfig: missing" in refusal(api, KUBECONFIG="missing"), "a missing $KUBECONFIG must not fall back"
    assert "~/.kube/config" in refusal(api, KUBECONFIG=None, HOME="/nonexistent")


def files_are_merged_and_the_first_wins(api: MockAPI) -> None:
    (api.dir / "a").mkdir()
    (api.dir / "empty").touch()
    (api.dir / "a/first").write_text(textwrap.dedent("""
        current-context: 2024
        contexts:
        - {name: 2024, context: {cluster: c, user: bob}}
        - {name: lost, context: {cluster: gone, user: bob}}
        users:
        - {name: bob, user: {client-certificate: ../bob.crt, client-key: ../bob.key}}
        - {name: u, user: {token: first}}
        """))
    both = f":missing:empty:a/first::{api.kubeconfig}"
    assert call(api, KUBECONFIG=both).user == "bob", "paths are relative to their file"
    request = call(api, "--context", "c", KUBECONFIG=both)
    assert (request.user, request.headers["authorization"]) == ("", "Bearer first"), "an entry is taken whole"
    assert call(api, KUBECONFIG=f"{api.kubeconfig}:a/first").user == "alice"
    assert call(api, "--user", "bob", KUBECONFIG=f"{api.kubeconfig}:a/first").user == "bob"
    assert "no context 'typo'; it has '2024', 'lost', 'c'" in refusal(api, "--context", "typo", KUBECONFIG=both)
    assert "no cluster 'gone'" in refusal(api, "--context", "lost", KUBECONFIG=both)
    assert call(api, "--context", "lost", "--cluster", "c", KUBECONFIG=both).user == "bob"
    assert "has no contexts" in refusal(api, KUBECONFIG="empty")


def files_are_read_as_people_save_them(api: MockAPI) -> None:
    wrapped = "\n        ".join(textwrap.wrap(api.data("ca.crt"), 76))
    text = (f"---\n# mine\nclusters:\n- name: c\n  cluster:\n    server: {api.url}/\n    certificate-authority-data: |\n        {wrapped}\n"
            "contexts: [{name: c, context: {cluster: c, user: u}}]\ncurrent-context: old\ncurrent-context: c\n"
            "users: [{name: u, user: {token: ' t '}}]\npreferences: {}\n")
    for content in text.encode(), text.replace("\n", "\r\n").encode("utf-8-sig"), text.encode("utf-16"), *(
            f"{text}---\n{second}".encode() for second in ("current-context: other\n", "a: [\n")):
        (api.dir / "saved").write_bytes(content)
        request = call(api, KUBECONFIG="saved")
        assert request.headers["authorization"] == "Bearer t" and request.target.startswith("/api/"), request


def mistakes_are_named(api: MockAPI) -> None:
    for text, message in [("clusters: [\n", "kubeconfig broken: line 2"), ("kind: Pod\n", "expected Config"),
                          ("clusters:\n- name: c\n  cluster:\n    server: [a]\n", "line 4: server: expected a string"),
                          ("users:\n- name: u\n  user: {client-key-data: DATA+OMITTED!}\n", "client-key-data: expected base64"),
                          ("users: [{name: u}, {name: u}]\n", "two users have the name 'u'"), ("[]", "expected a mapping"),
                          ("name: node1\n", "has no contexts"), ("contexts: [{name: c, context: {}}]\n", "no current-context"),
                          ("users:\n\t- name: u\n", "indented with a tab"), ("a: b\nc:\u00a0d\ne: f\n", "no-break space")]:
        (api.dir / "broken").write_text(text)
        assert message in (output := refusal(api, KUBECONFIG="broken")), output
    for cluster, user, message in [({"insecure-skip-tls-verify": True}, None, "cannot be combined"),
                                   ({"proxy-url": "socks5://127.0.0.1:1"}, None, "SOCKS"),
                                   (None, {"client-certificate": "alice.crt"}, "no client-key"),
                                   (None, {"client-certificate": "alice.crt", "client-key": "bob.key"}, "does not match"),
                                   (None, {"client-certificate": "gone.crt", "client-key": "bob.key"}, "gone.crt"),
                                   (None, {"auth-provider": {"name": "gcp"}}, "'gcp' is not supported")]:
        assert message in (output := refusal(api, KUBECONFIG=api.write_kubeconfig("broken", cluster, user))), output
    assert "larger than" in refusal(api, KUBECONFIG="/dev/zero")
    assert "is not a file" in refusal(api, KUBECONFIG=api.dir)


def the_server_is_verified(api: MockAPI) -> None:
    by_name = f"https://localhost:{api.server_port}"
    assert "certificate" in refusal(api, "--server", by_name)
    assert "certificate" in refusal(api, "--certificate-authority", "other-ca.crt")
    call(api, "-s", by_name.removeprefix("https://"), "--tls-server-name", "api.test")
    call(api, "--server", by_name, "--insecure-skip-tls-verify")
    named = api.write_kubeconfig("named", {"server": f"{by_name}/behind/proxy", "tls-server-name": "api.test"})
    assert call(api, KUBECONFIG=named).target.startswith("/behind/proxy/api/v1/")
    assert "certificate" in refusal(api, "--server", by_name, KUBECONFIG=named), "the file's name belongs to its server"
    assert "authorization" not in call(api, "--server", api.url.replace("https", "http"), "--token", "secret").headers


def tokens_and_impersonation_are_sent(api: MockAPI) -> None:
    (api.dir / "token").write_text("from-file\r\n", "utf-8-sig")
    assert with_user(api, {"token": "old", "tokenFile": "../token"}).headers["authorization"] == "Bearer from-file"
    assert with_user(api, {"username": "\ufeffa", "password": "\ufeffb"}).headers["authorization"] == "Basic YTpi"
    assert with_user(api, {"auth-provider": {"name": "oidc", "config": {"id-token": "id"}}}).headers["authorization"] == "Bearer id"
    headers = with_user(api, {"token": "t", "as": "eve", "as-groups": ["a", "b"], "as-user-extra": {"x/y": ["z"]}}).headers
    assert (headers["impersonate-user"], headers.get_all("impersonate-group"), headers["impersonate-extra-x%2Fy"]) == ("eve", ["a", "b"], "z")
    assert call(api, "--as", "mallory").headers["impersonate-user"] == "mallory"


def a_credential_plugin_is_run_and_renewed(api: MockAPI) -> None:
    version = "client.authentication.k8s.io/v1"
    plugin = api.dir / "user/plugin"
    plugin.write_text(f'#!/bin/sh\necho "$KUBERNETES_EXEC_INFO" >>{api.dir}/runs\n'
                      f'printf "%s" "$OUTPUT" | sed "s/COUNT/$1$(wc -l <{api.dir}/runs)/"\nexit ${{STATUS:-0}}\n')
    plugin.chmod(0o755)

    def configure(status: Any, **more: Any) -> Path:
        (api.dir / "runs").write_text("")
        output = json.dumps({"kind": "ExecCredential", "apiVersion": version, "status": status})
        return api.write_kubeconfig("user/config", user={"exec": {
            "command": "./plugin", "args": ["run"], "apiVersion": version, "env": [{"name": "OUTPUT", "value": output}], **more}})

    def tokens(config: Path, nodes: Any) -> list[str]:
        api.script({"GET /readyz?verbose": b"ok", "GET /api/v1/nodes": nodes})
        api.run("health", status=1, KUBECONFIG=config)
        return [r.headers["authorization"].split()[1] for r in api.requests]

    assert set(tokens(configure({"token": "COUNT"}, provideClusterInfo=True), items())) == {"run1"}
    info = json.loads((api.dir / "runs").read_text())["spec"]
    assert info == {"interactive": False, "cluster": {"server": api.url, "certificate-authority-data": api.data("ca.crt")}}, info
    sent = tokens(configure({"token": "COUNT"}), (failure(401, ""), items()))
    refused = [r.target for r in api.requests].index("/api/v1/nodes")
    assert sent[refused:refused + 3] == ["run1", "run2", "run2"], f"after a 401: {sent}"
    assert tokens(configure({"token": "COUNT", "expirationTimestamp": "2001-01-01T00:00:00Z"}), items())[:2] == ["run1", "run2"]
    bob = {"clientCertificateData": (api.dir / "bob.crt").read_text(), "clientKeyData": (api.dir / "bob.key").read_text()}
    assert call(api, KUBECONFIG=configure(bob)).user == "bob"
    assert "exited with status 3" in refusal(api, KUBECONFIG=configure({"token": "t"}), STATUS=3)
    assert "neither a token" in refusal(api, KUBECONFIG=configure({}))
    assert "not a terminal" in refusal(api, KUBECONFIG=configure({"token": "t"}, interactiveMode="Always"))
    assert "Install it." in refusal(api, KUBECONFIG=configure({}, command="no-such-plugin", installHint="Install it."))


def proxies_are_used(api: MockAPI) -> None:
    heads = []

    class Proxy(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            heads.append(self.request.recv(4096).decode())
            self.request.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            with socket.create_connection(("127.0.0.1", api.server_port)) as server:
                other = {self.request: server, server: self.request}
                while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                    other[source].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            url = f"http://me:secret@127.0.0.1:{proxy.server_address[1]}"
            call(api, "--server", "https://api.test", https_proxy=url)
            assert heads[0].startswith("CONNECT api.test:443 ") and base64.b64encode(b"me:secret").decode() in heads[0], heads
            call(api, HTTPS_PROXY=url)
            call(api, HTTPS_PROXY="socks5://127.0.0.1:1")
            assert len(heads) == 1, "the variables do not apply to loopback"
            call(api, KUBECONFIG=api.write_kubeconfig("proxied", {"proxy-url": url}), NO_PROXY="*")
            assert heads[1].startswith(f"CONNECT 127.0.0.1:{api.server_port} "), "proxy-url always applies"
        finally:
            proxy.shutdown()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="keelson-kubeconfig-") as directory:
        sys.exit(steps.run([the_flag_beats_the_variable_beats_the_home_directory, files_are_merged_and_the_first_wins,
                            files_are_read_as_people_save_them, mistakes_are_named, the_server_is_verified,
                            tokens_and_impersonation_are_sent, a_credential_plugin_is_run_and_renewed, proxies_are_used],
                           MockAPI(Path(directory))))
