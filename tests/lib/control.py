"""The control plane alone on the host, as tests drive it, and the loop over a test's steps."""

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

import cluster
from api_client import Api
from steps import attempt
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


class Control:
    listen_ip = "127.0.0.1"

    def __init__(self, *options):
        # As nobody in particular, where we may choose: the control plane needs no rights.
        self.become = [] if os.geteuid() else list(become_nobody())
        self.options = options
        self.data = tempfile.mkdtemp(prefix="keelson-control-")
        self.port = cluster.free_port()
        self.log = open(os.path.join(self.data, "log"), "w")
        self.process = None
        self.binary = os.path.join(self.data, "keelson")
        link_binary(self.binary)
        if self.become:
            os.chown(self.data, 65534, 65534)

    @functools.cached_property
    def api(self):
        """The administrator's client."""
        return Api(os.path.join(self.data, "admin.kubeconfig"), f"127.0.0.1:{self.port}")

    def launch(self):
        """Starts it without waiting."""
        self.process = subprocess.Popen(
            [*self.become, self.binary, "run", "--data", self.data, "--role", "control", "--listen", f"{self.listen_ip}:{self.port}", *self.options],
            stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)

    def wait_serving(self, seconds=DEADLINE):
        """Until it is ready, and admits pods to the default namespace."""
        def check():
            if self.process.poll() is not None:
                raise GiveUp(f"keelson exited with status {self.process.returncode}")
            self.api.text("/readyz")
            self.api.text("/api/v1/namespaces/default/serviceaccounts/default")
        retry(check, seconds)

    def start(self, seconds=DEADLINE):
        self.launch()
        self.wait_serving(seconds)

    def stop(self, how=signal.SIGTERM):
        if self.process:
            self.api.close()
            self.process.send_signal(how)
            self.process.wait(DEADLINE)
            self.process = None

    def kill_all(self):
        """SIGKILL to the supervisor and its roles: a power cut, except for the page cache."""
        roles = [os.pidfd_open(pid) for pid in self.roles().values()]
        self.process.send_signal(signal.SIGSTOP)
        for role in roles:  # or they would see the others end, and stop in order
            signal.pidfd_send_signal(role, signal.SIGSTOP)
        Control.stop(self, signal.SIGKILL)
        for role in roles:
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(role, signal.SIGKILL)
        for role in roles:
            select.select([role], [], [], DEADLINE)  # until its ports and locks are free
            os.close(role)

    def discard(self):
        """Stops it and removes its directory."""
        self.stop()
        self.log.close()
        shutil.rmtree(self.data, ignore_errors=True)

    def kubectl_environment(self):
        """kubectl caches discovery by address, which another test's server may have had. The user's language and
        preferences would change its output."""
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("KUBECTL_")}
        return dict(inherited, LC_ALL="C", KUBERC="off", KUBECACHEDIR=os.path.join(self.data, "cache"))

    def k(self, *words, input=None, check=True, timeout=DEADLINE + 10):
        argv = ["kubectl", "--kubeconfig", os.path.join(self.data, "admin.kubeconfig"), *words]
        stdin = {"input": input} if input is not None else {"stdin": subprocess.DEVNULL}
        r = subprocess.run(argv, capture_output=True, text=True, timeout=timeout, env=self.kubectl_environment(), **stdin)
        if check and r.returncode:
            raise RuntimeError(f"{' '.join(words)}: {r.stdout}{r.stderr}")
        return r.stdout if check else r.stdout + r.stderr

    def certificates(self):
        """The administrator's credentials as files: certificate, key, CA."""
        return certificates(os.path.join(self.data, "admin.kubeconfig"), self.data)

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
    """Runs (name, function of c) in turn, says `ok` or `not ok` for each, takes c down and exits."""
    failed = 0
    try:
        for name, fn in steps:
            if not attempt(name, fn, c):
                failed += 1
                if not c.process:
                    break
    finally:
        c.stop()
        c.log.close()
        if failed:
            with open(os.path.join(c.data, "log"), errors="replace") as f:
                print("".join("# " + line for line in f.readlines()[-40:]))
        shutil.rmtree(c.data, ignore_errors=True)
    sys.exit(1 if failed else 0)
