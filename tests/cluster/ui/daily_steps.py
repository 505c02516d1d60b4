"""Creating and finding objects, a pod's setup, a workload's logs, CronJobs, rollbacks and disks."""

import re
from pathlib import Path

from selenium.webdriver import Keys

from control import expect
from page import Page
from pods import same
from shop import WEB, Shop
from waiting import retry

CRON_JOB = "object/batch/CronJob/shop/nightly"
PASTED = """apiVersion: v1
kind: Namespace
metadata: {name: lab}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: mice.lab.example}
spec:
  group: lab.example
  scope: Namespaced
  names: {kind: Mouse, plural: mice}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {serial: {type: integer}}}}}]
---
# nothing
---
apiVersion: v1
kind: List
items:
- {apiVersion: lab.example/v1, kind: Mouse, metadata: {name: needle, namespace: lab}, serial: 4611686018427387905}
- {apiVersion: v1, kind: Secret, metadata: {name: hay, namespace: lab, resourceVersion: "7", labels: {has: "needle"}}}
- {apiVersion: v1, kind: ConfigMap, metadata: {name: needle}, dada: {a: b}}
"""
UPLOADED = {"secret.json": '{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "api"}, "stringData": {"key": "hunter2"}}',
            "pod.yaml": """apiVersion: v1
kind: Pod
metadata: {name: api}
spec:
  volumes: [{name: keys, secret: {secretName: api}}, {name: cache, emptyDir: {}}]
  containers:
  - name: api
    image: demo/web:1
    ports: [{name: http, containerPort: 8080}]
    livenessProbe: {httpGet: {port: http, path: /}, periodSeconds: 70}
    envFrom: [{prefix: API_, secretRef: {name: api}}]
    env:
    - {name: GREETING, value: <b>hello}
    - {name: KEY, valueFrom: {secretKeyRef: {name: api, key: key}}}
    - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
    volumeMounts: [{name: keys, mountPath: /keys, readOnly: true}, {name: cache, mountPath: /cache}]
""".replace("\n", "\r\n")}


def the_editor_indents_and_highlights_and_can_be_left_by_keyboard(_: Shop, page: Page) -> None:
    page.go("create")
    page.paste_yaml("metadata:\n  name: a")
    page.press(Keys.ENTER, "labels: [")
    retry(lambda: same(page.yaml(), "metadata:\n  name: a\n  labels: ["))
    same(page.run("return getComputedStyle(document.querySelector('.cm-line span')).color"), "rgb(11, 106, 143)")
    page.press(Keys.ESCAPE, Keys.TAB)
    same(page.focused(), "Create objects")
    page.press(Keys.ENTER)
    page.shows("at line 3", at="[role=alert]")


def pasted_objects_are_created_and_only_failed_ones_are_sent_again(shop: Shop, page: Page) -> None:
    page.go("create")
    page.paste_yaml("{apiVersion: v1, kind: Namespace, metadata: {name: {{ name }} }}")
    page.click("Dry run")
    page.row("Namespace Failed", "{{ placeholder }}")
    page.paste_yaml(PASTED)
    page.click("Dry run")
    page.row("ConfigMap default/needle", "Failed", 'unknown field "dada"')
    page.row("Namespace lab", "Valid")
    page.row("Mouse", "Not checked")
    page.row("Secret", "Not checked")
    same(shop.get("namespaces", fieldSelector="metadata.name=lab")["items"], [])
    page.click("Create objects")
    page.row("Secret lab/hay", "Created")
    page.row("ConfigMap", "Failed")
    page.picture("create")
    page.paste_yaml("a: [")
    page.click("Create objects")
    page.shows("at line 1", at="[role=alert]")
    same(page.texts(".badge"), [])
    shop.api().delete("secrets", "hay", namespace="lab")
    page.paste_yaml(PASTED.replace("dada", "data"))
    page.click("Create objects")
    page.row("ConfigMap default/needle", "Created")
    same(page.texts(".badge"), ["Created"] * 5)
    shop.api().get("secrets", "hay", "lab")
    same(shop.api().call("GET", "/apis/lab.example/v1/namespaces/lab/mice/needle")["serial"], 2 ** 62 + 1)


def search_finds_names_and_labels_of_any_kind(_: Shop, page: Page) -> None:
    page.go("search")
    page.fill("Search all kinds", "NEEDLE")
    retry(lambda: same(sorted(page.texts("[data-title=Kind]")), ["ConfigMap", "Mouse", "Secret"]))
    same(page.texts(".notice, details"), [])
    page.picture("search")
    page.fill("Search all kinds", "lab/hay")
    retry(lambda: same(page.texts("[data-title=Kind]"), ["Secret"]))
    page.fill("Search all kinds", "needle mouse")
    page.loses("Secret", at="td")
    page.click("needle")
    page.shows("Mouse in lab")


def an_uploaded_pod_shows_its_environment_ports_probes_and_mounts(shop: Shop, page: Page) -> None:
    for (name, text), encoding in zip(UPLOADED.items(), ("utf-16", "utf-8-sig")):
        Path(shop.dir, name).write_text(text, encoding)
    Path(shop.dir, "latin.yaml").write_text("password: Grüße", "latin-1")
    page.go("create")
    page.upload(Path(shop.dir, "latin.yaml"))
    page.shows("latin.yaml is not text in UTF-8", at="[role=alert]")
    page.choose("Namespace", "shop")
    page.upload(*(Path(shop.dir, name) for name in UPLOADED))
    page.shows("hunter2", at=".cm-content")
    page.click("Create objects")
    page.click("Pod shop/api")
    page.choose("Namespace", "All namespaces")
    page.shows("http 8080/TCP", "Liveness probe HTTP GET :http/ · every 70s", "API_* from Secret api", "GREETING=<b>hello",
               "KEY from key key of Secret api", "NODE from spec.nodeName", "/keys from Secret api, read-only", "/cache from emptyDir cache", at=".facts")
    expect("hunter2" not in page.shows(), "a Secret's value is shown")
    page.picture("pod-setup")
    shop.api().delete("pods", "api", namespace="shop")


def the_logs_of_a_workload_are_interleaved_and_follow_a_rollback(shop: Shop, page: Page) -> None:
    def roll_out(command: str) -> None:
        shop.patch("deployment/talk", spec={"template": {"spec": {"containers": [{**container, "command": ["sh", "-c", command]}]}}})

    container = {"name": "talk", "image": "demo/web:1", "lifecycle": {"stopSignal": "SIGKILL"}}
    shop.create("apps/v1", "Deployment", "talk", {"annotations": {"kubernetes.io/change-cause": "good"}}, spec={
        "replicas": 2, "selector": {"matchLabels": {"app": "talk"}}, "strategy": {"type": "Recreate"},
        "template": {"metadata": {"labels": {"app": "talk"}}, "spec": {"terminationGracePeriodSeconds": 0, "containers": [container]}}})
    first = shop.get("deployment/talk")["spec"]["template"]
    page.go("object/apps/Deployment/shop/talk/logs")
    page.click("Roll back")
    page.shows("no earlier revision", at="dialog")
    page.confirm("Cancel")
    retry(lambda: same(page.shows(at="pre").count("listening"), 2))
    a, b = (pod["metadata"]["name"] for pod in shop.get("pods", labelSelector="app=talk")["items"])
    for name, word in ((a, "one"), (b, "two"), (a, "three")):
        shop.k("exec", name, "--", "sh", "-c", f"echo {word} >>/proc/1/fd/1")
    lines = [f"[{a}] one", f"[{b}] two", f"[{a}] three"]
    page.shows(" ".join(lines), at="pre")
    page.picture("workload-logs")
    same(shop.downloaded("Download", "talk.log").splitlines()[-3:], lines)
    roll_out("echo broken; exec sleep 999")
    page.shows("broken", at="pre")
    page.loses("listening", at="pre")
    shop.patch("deployment/talk", metadata={"annotations": {"kubernetes.io/change-cause": "bad"}})
    page.click("Roll back")
    page.choose("Revision", "1: good")
    page.shows("echo broken", at="dialog del")
    page.picture("roll-back")
    page.confirm("Roll back")
    page.shows("listening", at="pre")
    after = shop.get("deployment/talk")
    same((after["spec"]["template"], after["metadata"]["annotations"]["kubernetes.io/change-cause"]), (first, "good"))


def a_cron_job_is_run_suspended_and_resumed(shop: Shop, page: Page) -> None:
    pod = {"restartPolicy": "Never", "containers": [{"name": "c", "image": "demo/web:1", "command": ["sh", "-c", "echo swept"]}]}
    shop.create("batch/v1", "CronJob", "nightly", spec={"schedule": "0 0 29 2 *", "jobTemplate": {"spec": {"template": {"spec": pod}}}})
    page.go(CRON_JOB)
    page.click("Run now")
    page.confirm("Run")
    for verb, suspend in (("Suspend", True), ("Resume", False)):
        page.click(verb)
        page.confirm(verb)
        same(shop.get("cronjob/nightly")["spec"]["suspend"], suspend)
    page.row("nightly-manual-", "Complete")
    page.picture("cron-job")
    page.click("nightly-manual-*")
    page.click("Logs")
    page.shows("] swept", at="pre")


def a_disk_shows_what_fills_it_and_an_unused_image_is_removed(shop: Shop, page: Page) -> None:
    shop.k("exec", "db-0", "--", "sh", "-c", "seq 1500000 >/data/large")
    shop.shell.script("mkdir spare; echo x >spare/x; image/oci/mkoci spare demo/spare:1 spare.tar; keelson image load spare.tar")
    page.go("object/-/Node/-/node2/disk")
    page.row("volume", "10.4 MiB", "shop/data-db-0")
    page.row("log", "shop/db-0")
    page.picture("disk")
    # The test's file system reserves nothing, so the response is changed to say that it does.
    page.run("""const real = fetch;
        window.fetch = async (path, options) => {
            if (!path.includes('/diskusage')) return real(path, options);
            window.fetch = real;
            return new Response((await (await real(path, options)).text()).replace(/"availableBytes":\\d+/, '"availableBytes":1073741824'));
        }""")
    page.click("Measure again")
    page.shows("3 GiB of 4 GiB", at=".facts")
    page.fill("Filter contents", "demo/spare")
    page.shows("1 of", at=".total")
    page.click("Remove")
    page.confirm("Remove")
    page.shows("No matching contents")


def pod_lists_have_cpu_and_memory(_: Shop, page: Page) -> None:
    page.go("pods")
    retry(lambda: expect(re.search(r"node2 \d+m [\d.]+ \w*B ", row := page.row("db-0")), row))


def a_viewer_is_offered_no_action(shop: Shop, page: Page) -> None:
    shop.log_in_with("reader", {"get list watch": "deployments.apps replicasets.apps cronjobs.batch pods nodes"})
    page.go("create")
    for name, action in (("tried", "Dry run"), ("refused", "Create objects")):
        page.paste_yaml("{apiVersion: v1, kind: ConfigMap, metadata: {name: %s}}" % name)
        page.click(action)
        page.row(name, "Failed", "forbidden", "configmaps")
    page.go(CRON_JOB)
    page.shows("0 0 29 2", at=".facts")
    same(page.offers("Run now", "Suspend", "Delete"), [])
    page.go("object/apps/Deployment/shop/talk")
    page.shows("CPU and memory are not shown", "forbidden")
    same(page.offers("Roll back"), [])
    for path, resource in ((WEB + "/logs", "pods/log"), ("object/-/Node/-/node2/disk", "nodemachines/diskusage"), ("backups", "backups")):
        page.go(path)
        page.shows("You do not have access", resource, at=".notice")
    same(page.offers("Take a backup", "Restore a backup file", "Restore a namespace"), [])
    page.go("search")
    page.fill("Search all kinds", "checkout")
    page.shows("kinds not searched")
    same(sorted(page.texts("[data-title=Kind]")), ["Deployment", "Pod", "ReplicaSet"])
    shop.log_in_with("measurer", {"get": "nodes", "create": "nodemachines/diskusage.machine.keelson.dev"})
    page.go("object/-/Node/-/node2/disk")
    page.row("image")
    same(page.offers("Remove", "Files", "Cordon", "Drain"), [])
    shop.api().delete("deployments", "talk", namespace="shop")
    shop.log_in()


STEPS = [the_editor_indents_and_highlights_and_can_be_left_by_keyboard, pasted_objects_are_created_and_only_failed_ones_are_sent_again,
         search_finds_names_and_labels_of_any_kind, an_uploaded_pod_shows_its_environment_ports_probes_and_mounts,
         the_logs_of_a_workload_are_interleaved_and_follow_a_rollback, a_cron_job_is_run_suspended_and_resumed,
         a_disk_shows_what_fills_it_and_an_unused_image_is_removed, pod_lists_have_cpu_and_memory, a_viewer_is_offered_no_action]
