"""What each view shows about shop.yaml."""

import re
from typing import Any

from control import expect
from page import Page
from pods import same
from shop import DATABASE, VIEWS, WEB, Shop
from waiting import retry

PROBLEM = "[aria-label=problems] tr"
FIRST_VIEW_BYTES = 35_900  # of scripts and styles, compressed


def the_overview_says_what_is_wrong_since_when_and_why(shop: Shop, page: Page) -> None:
    page.go("")
    page.shows("Nodes 3 of 3 ready", "Control plane 3 of 3 connected", at=".tiles")
    pending = page.shows("Pending", "Pod shop/report-", "Insufficient memory", at=PROBLEM)
    expect(re.search(r" \d+[sm]$", pending), pending)
    page.shows("CrashLoopBackOff", "exited with code 3", at=PROBLEM)
    shop.api().delete("backups.machine.keelson.dev", "default")
    page.shows("No backup", at=PROBLEM)
    page.click("Take a backup")
    page.shows("No backups")
    page.click("Take a backup")
    page.confirm("Back up")
    page.row("backup-", "Ready")
    page.go("")
    page.settle()
    page.loses("No backup", at=PROBLEM)
    shop.create("v1", "PersistentVolumeClaim", "typo", spec={"storageClassName": "absent", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}})
    page.shows("PersistentVolumeClaim shop/typo", "absent", at=PROBLEM)
    page.click("Read the log")
    page.choose("Run", "Previous")
    page.shows("cannot reach the payment service", at="pre")


def each_broken_application_has_one_row_with_its_root_cause(shop: Shop, page: Page) -> None:
    def template(name: str, pod: dict[str, Any] | None = None, **container: Any) -> dict[str, Any]:
        return {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "c", "image": "demo/web:1", **container}], **(pod or {})}}

    def create(api_version: str, kind: str, name: str, **spec: Any) -> None:
        shop.api().create({"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": "broken"}, "spec": spec})

    shop.create("v1", "Namespace", "broken")
    create("v1", "PersistentVolumeClaim", "data", storageClassName="absent", accessModes=["ReadWriteOnce"], resources={"requests": {"storage": "1Gi"}})
    for kind, name, pod in (("Deployment", "crash", template("crash", command=["sh", "-c", "exit 4"], readinessProbe={"tcpSocket": {"port": 1}})),
                            ("Deployment", "image", template("image", image="demo/absent:1", imagePullPolicy="Never")),
                            ("Deployment", "account", template("account", {"serviceAccountName": "absent"})),
                            ("StatefulSet", "disk", template("disk", {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]}))):
        create("apps/v1", kind, name, replicas=2, selector={"matchLabels": {"app": name}}, template=pod)
    create("batch/v1", "Job", "once", backoffLimit=0, template=template("once", {"restartPolicy": "Never"}, command=["sh", "-c", "exit 5"]))
    create("v1", "Service", "crash", selector={"app": "crash"}, ports=[{"port": 80}])
    create("v1", "Service", "typo", selector={"app": "carsh"}, ports=[{"port": 80}])
    for name in ("crash", "typo", "absent"):
        create("networking.k8s.io/v1", "Ingress", name, rules=[{"host": f"{name}.example", "http": {"paths": [
            {"path": "/", "pathType": "Prefix", "backend": {"service": {"name": name, "port": {"number": 80}}}}]}}])
    page.go("")
    page.choose("Namespace", "broken")
    rows = (("Deployment broken/crash", "exited with code 4", "Breaks the Ingress crash", "Read the log"), ("Deployment broken/image", "ErrImageNeverPull"),
            ("Deployment broken/account", "Cannot create pods", "absent"), ("StatefulSet broken/disk", "PersistentVolumeClaim broken/data", "absent"),
            ("Job broken/once", "exited with code 5"), ("Ingress broken/typo", "app=carsh"), ("Ingress broken/absent", "The Service does not exist"))
    for row in rows:
        page.shows(*row, at=PROBLEM)
    retry(lambda: same(sorted(text for text in page.texts(PROBLEM + " [data-title=Object]") if "broken/" in text), sorted(row[0] for row in rows)))
    page.picture("root-causes")
    page.choose("Namespace", "All namespaces")
    shop.api().delete("namespaces", "broken")
    retry(lambda: same(shop.api().find("namespace", "broken"), None))


def the_first_view_loads_only_what_it_shows(_: Shop, page: Page) -> None:
    check_first_view(page)


def check_first_view(page: Page) -> None:
    page.go("")
    page.driver.execute_cdp_cmd("Network.clearBrowserCache", {})
    page.driver.refresh()
    page.settle()
    files = dict(page.run(r"return performance.getEntries().filter(e => /\.(js|css)$/.test(e.name)).map(e => [e.name, e.encodedBodySize])"))
    expect(len(files) == 2 and all(files.values()) and sum(files.values()) <= FIRST_VIEW_BYTES, files)


def a_slow_response_does_not_hold_back_the_page(_: Shop, page: Page) -> None:
    hold = page.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": """{
        const real = fetch, released = new Promise(done => window.release = done);
        window.fetch = (path, options) => path.startsWith('/health-report') ? released.then(() => real(path, options)) : real(path, options) }"""})
    page.go("")
    page.driver.refresh()
    page.driver.execute_cdp_cmd("Page.removeScriptToEvaluateOnNewDocument", hold)
    page.shows("Nodes 3 of 3 ready", at=".tiles")
    page.shows("kubernetes-admin", at=".user")
    page.shows(at="[aria-label=Problems] [aria-busy=true]")
    page.run("release()")
    page.settle()


def the_broken_link_of_each_route_is_marked(shop: Shop, page: Page) -> None:
    page.go("network")
    for column, route, cause in (("Service", "shop.example/api", "no TCP port 9000"), ("Service", "shop.example/cart", "does not exist"),
                                 ("Pods", "shop.example/pay", "No pod is ready"), ("Pods", "search:80", "labels app=serach"),
                                 ("Pods", "web:81", "port named admin")):
        page.shows(route, cause, at=f"tr:has([data-title={column}] .broken)")
    page.shows("shop.example/home", "web:80", "2 of 2 ready", at="tr:not(:has(.broken))")
    page.shows("kube-dns", "Built in", at="tr:not(:has(.broken))")
    shop.patch("service/search", spec={"selector": {"app": "db"}})
    page.shows("search:80", "db-0", at="tr:not(:has(.broken))")
    shop.patch("ingress/shop", spec={"tls": [{"hosts": ["shop.example"], "secretName": "absent"}]})
    page.shows("shop.example/home", "Secret absent does not exist", at=".broken")
    shop.patch("service/search", spec={"type": "LoadBalancer", "loadBalancerClass": "shop.example/none"})
    page.shows("search:80", "node port", "No external address", at=".broken")
    shop.patch("service/search", spec={"externalIPs": ["192.0.2.7"]})
    page.shows("search:80", "192.0.2.7", at="tr:not(:has(.broken))")


def a_long_list_is_paged_filtered_sorted_and_live(shop: Shop, page: Page) -> None:
    shop.create("v1", "Namespace", "many")
    shop.k("-n", "many", "create", "--validate=false", "-f", "-", timeout=120, input="".join(
        f"---\n{{apiVersion: v1, kind: Secret, metadata: {{name: s{n}}}}}\n" for n in range(520)))
    page.go("object/-/Secret")
    page.choose("Namespace", "many")
    page.shows("1–50 of 520")
    page.click("Name")
    page.click("Next")
    page.shows("s50 ", at="tbody tr:first-child")
    page.fill("Filter secrets", "s519")
    page.shows("1 of 520")
    page.click("s519")
    page.shows("s519", at="h1")
    page.driver.back()
    page.shows("1 of 520")
    shop.k("-n", "many", "delete", "secret", "s519")
    page.shows("0 of 519", "No matching secrets")
    page.choose("Namespace", "All namespaces")


def details_show_secret_values_on_request_and_only_own_events(shop: Shop, page: Page) -> None:
    shop.create("v1", "Secret", "login", stringData={"password": "pässword"})
    for reason, uid in (("Predecessor", "0"), ("Own", shop.get("secret/login")["metadata"]["uid"])):
        shop.create("v1", "Event", reason.lower(), reason=reason, involvedObject={"kind": "Secret", "namespace": "shop", "name": "login", "uid": uid})
    page.go("object/-/Secret/shop/login")
    page.row("Own")
    same(re.findall("Predecessor|pässword", page.shows()), [])
    page.click("Show")
    page.row("password", "pässword")


def the_log_of_a_pod_that_is_initializing_is_that_of_its_init_container(shop: Shop, page: Page) -> None:
    shop.create("v1", "Pod", "stuck", spec={key: [{"name": name, "image": "demo/web:1"}] for key, name in (("initContainers", "setup"), ("containers", "main"))})
    page.go("object/-/Pod/shop/stuck")
    page.row("setup (init)", "Running")
    page.click("Logs")
    page.shows("listening", at="pre")


def every_view_loads_and_fits_a_phone(_: Shop, page: Page) -> None:
    page.emulate(360, 740, "dark")
    for name, path in VIEWS.items():
        page.go(path)
        page.settle()
        page.loses("", at="[role=alert]")
        expect(page.run("const e = document.documentElement; return e.scrollWidth <= e.clientWidth"), f"{name} scrolls sideways")
    page.emulate(1280, 800)


def a_node_shows_graphs_hardware_and_its_log(shop: Shop, page: Page) -> None:
    page.go("nodes")
    page.row("node2", "Ready", shop.host("node2").address, "iB of")
    page.click("node2")
    page.row("db-0", "Running")
    for period in ("Last hour", "Last 30 days"):
        page.choose("Period", period)
        for title in ("CPU", "Memory", "Disk"):
            page.shows(title, "peak", at=".chart:has(.curve[d^=M])")
    page.click("Hardware")
    page.shows(f"{shop.get('nodemachine/node2')['status']['hardware']['cpu']['threads']} thread", at=".facts")
    page.row("control", "Running")
    page.click("Logs")
    page.shows("control: ", at="pre")


def pods_events_volumes_and_costs_are_shown(shop: Shop, page: Page) -> None:
    page.go("pods")
    page.row("db-0", "shop", "Running", "1/1", "node2")
    page.click("db-0")
    page.shows("m CPU", "B memory", at=".facts")
    page.go("events")
    page.fill("Filter events", "report")
    page.row("FailedScheduling", "Pod shop/report-")
    page.go("volumes")
    page.row("data-db-0", "Bound", "1 GiB", "B of", " db-0")
    page.go("costs")
    total = sum(float(cost["monthly"]) for cost in shop.get("costs")["items"])
    shown = float(page.shows(at="main p strong"))
    expect(abs(shown - total) < 0.05, f"{shown} in place of {total}")
    page.row("shop")
    retry(lambda: expect("shop" in str(shop.get("costs", fieldSelector="window=7d")["items"]), "no history yet"))
    page.choose("Period", "Last 7 days")
    page.shows("of this period was measured")
    page.click("shop")
    page.shows("Memory", "peak", at=".chart")


def the_cluster_workloads_and_pods_have_graphs(shop: Shop, page: Page) -> None:
    def has_traffic() -> None:
        shop.k("exec", "db-0", "--", "wget", "-qO", "/dev/null", "http://web/")
        expect(re.search(r"peak [1-9]", text := page.shows("Network received", at=".chart")), text)

    page.go("object/apps/StatefulSet/shop/db")
    page.click("Usage")
    retry(has_traffic, seconds=240, pause=2)
    for path in (DATABASE + "/usage", WEB + "/usage", "usage"):
        page.go(path)
        for period in ("Last 24 hours", "Last hour"):
            page.choose("Period", period)
            for title in ("CPU", "Memory", "Network received", "Network sent"):
                page.shows(title, "peak", at=".chart:has(.curve[d^=M])")
            page.shows("Restarts", "in all", at=".chart:has(.curve[d^=M])")
    page.picture("usage")


STEPS = [the_first_view_loads_only_what_it_shows, a_slow_response_does_not_hold_back_the_page,
         each_broken_application_has_one_row_with_its_root_cause,
         the_overview_says_what_is_wrong_since_when_and_why, the_broken_link_of_each_route_is_marked, a_long_list_is_paged_filtered_sorted_and_live,
         details_show_secret_values_on_request_and_only_own_events, the_log_of_a_pod_that_is_initializing_is_that_of_its_init_container,
         every_view_loads_and_fits_a_phone, a_node_shows_graphs_hardware_and_its_log, pods_events_volumes_and_costs_are_shown,
         the_cluster_workloads_and_pods_have_graphs]
