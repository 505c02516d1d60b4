"""The control plane alone on the host, as a Bed (beds.py)."""

import base64
import contextlib
import functools
import json
import os
import re
import select
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile

import beds
import cluster
import syscalls
from api_client import Api
from beds import FIRST, Bed
from waiting import DEADLINE, GiveUp, retry

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
KEELSON = os.path.abspath(os.environ.get("KEELSON", os.path.join(TOP, "build", "keelson")))


def certificates(kubeconfig, directory):
    """Its credentials as files of that directory: certificate, key, CA."""
    with open(kubeconfig) as f:
        text = f.read()
    paths = []
    for name, key in (("c.crt", "client-certificate-data"), ("c.key", "client-key-data"), ("ca.crt", "certificate-authority-data")):
        paths.append(os.path.join(directory, name))
        with tempfile.NamedTemporaryFile(dir=directory, delete=False) as f:  # another thread may be reading the last one
            f.write(base64.b64decode(re.search(key + r": *\"?([A-Za-z0-9+/=]+)", text).group(1)))
        os.chmod(f.name, 0o644)
        os.replace(f.name, paths[-1])
    return paths


def link_binary(path):
    """A hard link, where possible. To replace it, remove it first: a write would change the build."""
    try:
        os.link(os.path.realpath(KEELSON), path)
    except OSError:
        shutil.copy(KEELSON, path)


@functools.cache
def become_nobody():
    """The prefix of a command for root. If the host forbids it, the whole test is skipped."""
    prefix = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
    with tempfile.NamedTemporaryFile() as file:
        for command in (["chown", "65534:65534", file.name], [*prefix, "true"]):
            r = subprocess.run(command, capture_output=True, text=True)
            if r.returncode:
                print(f"ok all checks # SKIP root cannot change users here, so run them as another user: {r.stderr.strip()}")
                sys.exit(0)
    return prefix


class OnlyApi(Api):
    """The client of a bed with one node, for which `bed.api` is short for `bed.api()`."""

    def __call__(self, node=FIRST):
        if node != FIRST:
            raise KeyError(f"no node {node}; there is only {FIRST}")
        return self


class Control(Bed):
    listen_ip = "127.0.0.1"
    kubectl_seconds = DEADLINE + 10

    def __init__(self, *options):
        # As nobody in particular, where we may choose: the control plane needs no rights.
        self.become = [] if os.geteuid() else list(become_nobody())
        self.options = options
        self.data = tempfile.mkdtemp(prefix="keelson-control-")
        self.port = cluster.free_port()
        self.kubectl_cache = os.path.join(self.data, "cache")
        self.log_file = open(self.log_path(), "w")
        self.process = None
        self.binary = os.path.join(self.data, "keelson")
        link_binary(self.binary)
        if self.become:
            os.chown(self.data, 65534, 65534)

    @functools.cached_property
    def api(self):
        """The administrator's client."""
        return OnlyApi(self.kubeconfig(), f"127.0.0.1:{self.port}")

    def kubeconfig(self, node=FIRST) -> str:
        return os.path.join(self.data, "admin.kubeconfig")

    def log_path(self, node=FIRST):
        return os.path.join(self.data, "log")

    def is_running(self, node=FIRST):
        return self.process is not None and self.process.poll() is None

    def launch(self):
        """Starts it without waiting."""
        self.process = subprocess.Popen(
            [*self.become, self.binary, "run", "--data", self.data, "--role", "control", "--listen", f"{self.listen_ip}:{self.port}", *self.options],
            stdin=subprocess.DEVNULL, stdout=self.log_file, stderr=self.log_file)

    def wait_serving(self, seconds=DEADLINE):
        """Until it is ready, and admits pods to the default namespace."""
        def check():
            if self.process.poll() is not None:
                raise GiveUp(f"keelson exited with status {self.process.returncode}")
            self.api.text("/readyz")
            self.api.text("/api/v1/namespaces/default/serviceaccounts/default")
        retry(check, seconds)

    def up(self):
        self.start()

    def start(self, node=FIRST, wait=True):
        self.launch()
        if wait:
            self.wait_serving()

    def stop(self, node=FIRST, how=signal.SIGTERM):
        self.require_node(node)
        if self.process:
            self.api.close()
            self.process.send_signal(how)
            self.process.wait(DEADLINE)
            self.process = None

    def kill(self, node=FIRST):
        """SIGKILL to the supervisor and its roles: a power cut, except for the page cache."""
        roles = [syscalls.pidfd_open(pid) for pid in self.roles().values()]
        self.process.send_signal(signal.SIGSTOP)
        for role in roles:  # or they would see the others end, and stop in order
            syscalls.pidfd_send_signal(role, signal.SIGSTOP)
        Control.stop(self, node, signal.SIGKILL)
        for role in roles:
            with contextlib.suppress(ProcessLookupError):
                syscalls.pidfd_send_signal(role, signal.SIGKILL)
        for role in roles:
            select.select([role], [], [], DEADLINE)  # until its ports and locks are free
            os.close(role)

    def down(self):
        self.stop()
        self.log_file.close()
        shutil.rmtree(self.data, ignore_errors=True)

    discard = down  # for scripts outside this tree

    def certificates(self):
        """The administrator's credentials as files: certificate, key, CA."""
        return certificates(self.kubeconfig(), self.data)

    def tls(self):
        """An SSL context that is the administrator."""
        crt, key, ca = self.certificates()
        context = ssl.create_default_context(cafile=ca)
        context.load_cert_chain(crt, key)
        return context

    def request(self, method, path, body=None, **headers):
        """An HTTP/1.1 request as the administrator: status, headers, body. Header names with _ for -."""
        return self.api.request(method, path, body, **headers)

    def json(self, *words):
        """What `kubectl get -o json` prints. Only more than RESOURCE [NAME] starts kubectl."""
        plain = re.fullmatch(r"(\w+)(?:[ /](\w[\w.:-]*))?", " ".join(words))
        if not plain:
            return json.loads(self.k("get", *words, "-o", "json"))
        resource, name = plain.groups()
        items = [self.api.get(resource, name)] if name else self.api.list(resource)
        for item in items:
            item["metadata"].pop("managedFields", None)
        return items[0] if name else {"items": items}

    def roles(self):
        """Process ids by role name."""
        found = {}
        out = subprocess.run(["ps", "-o", "pid=,args=", "--ppid", str(self.process.pid)],
                             capture_output=True, text=True).stdout
        for line in out.splitlines():
            m = re.match(r"\s*(\d+) keelson: (?!setup)(\w+)", line)
            if m:
                found[m.group(2)] = int(m.group(1))
        return found


def expect(truth, what):
    if not truth:
        raise AssertionError(what)


def run(c, steps):
    """As beds.run, and exits."""
    sys.exit(beds.run(c, steps))
