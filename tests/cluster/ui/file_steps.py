"""Exporting, importing and removing the files of volumes, and loading an image."""

import tarfile
from pathlib import Path

from control import expect
from page import Page
from pods import same
from shop import Shop

CLAIM = "object/-/PersistentVolumeClaim/shop/"


def files_of(shop: Shop, claim: str) -> dict[str, str]:
    root = Path(shop.get("pv/" + shop.get(f"pvc/{claim}")["spec"]["volumeName"])["spec"]["local"]["path"])
    return {str(path.relative_to(root)): path.read_text() for path in root.rglob("*") if path.is_file()}


def import_over(page: Page, claim: str, archive: Path) -> None:
    page.go(CLAIM + claim)
    page.click("Import")
    page.upload(archive)
    same(page.texts("dialog button[aria-disabled=true]"), ["Import"])
    page.fill("Type the claim's name to confirm", claim)


def a_volume_is_exported_and_imported_into_a_new_claim(shop: Shop, page: Page) -> None:
    shop.k("exec", "db-0", "--", "sh", "-c", "cd /data; mkdir -p 'a&b/deep'; echo 1 >'a&b/deep/one'; echo 2 >'a&b/two'; seq 200000 >top")
    page.go(CLAIM + "data-db-0")
    page.click("Export")
    page.shows("Pause its pods", at="dialog[open]")
    archive = shop.download("Export", "data-db-0.tar")
    page.shows("Exported", at="dialog .notice")
    page.picture("volume-export")
    page.confirm("Close")
    with tarfile.open(archive) as tar:
        expect("./a&b/deep/one" in tar.getnames(), tar.getnames())
    import_over(page, "data-db-0", archive)
    page.click("Import")
    page.shows("db-0", at="dialog [role=alert]")  # its pod runs
    page.picture("volume-import")
    page.confirm("Cancel")
    shop.create("v1", "PersistentVolumeClaim", "copy", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}})
    page.go(CLAIM + "copy")
    page.shows("copy", at="h1")
    page.click("Import")
    page.upload(archive)
    page.choose("Create the volume on", "node3")
    page.click("Import")
    page.shows("Imported", at="dialog .notice")
    page.confirm("Close")
    same(files_of(shop, "copy"), files_of(shop, "data-db-0"))


def files_are_removed(shop: Shop, page: Page) -> None:
    def remove(name: str) -> None:
        page.row(name)
        page.run("[...document.querySelectorAll('[aria-label=files] tr')].find(r => r.innerText.includes(arguments[0])).querySelector('[aria-haspopup]').click()", name)
        page.shows(f"Remove {name}?", at="dialog[open]")
        page.confirm("Remove")
        page.loses(name, at="[aria-label=files] tr")

    page.go(CLAIM + "copy/files")
    page.click("a&b/")
    page.row("two")
    page.picture("files")
    remove("deep")
    same(sorted(files_of(shop, "copy")), ["a&b/two", "top"])
    page.go("object/-/Node/-/node3/disk")
    page.row("shop/copy")
    page.click("Files")
    remove("top")
    same(sorted(files_of(shop, "copy")), ["a&b/two"])


def an_ordinary_archive_replaces_a_volume_and_a_truncated_one_does_not(shop: Shop, page: Page) -> None:
    shop.shell.script("mkdir old; seq 50000 >old/numbers; tar czf old.tar.gz old; head -c 9000 old.tar.gz >cut.tar.gz")
    import_over(page, "copy", shop.shell.dir / "cut.tar.gz")
    page.click("Import")
    page.shows(at="dialog [role=alert]")
    page.confirm("Cancel")
    same(sorted(files_of(shop, "copy")), ["a&b/two"])
    import_over(page, "copy", shop.shell.dir / "old.tar.gz")
    page.field("Leave out its top directory").click()
    page.click("Import")
    page.shows("Imported", at="dialog .notice")
    page.confirm("Close")
    same(sorted(files_of(shop, "copy")), ["numbers"])


def an_image_is_loaded_into_all_nodes(shop: Shop, page: Page) -> None:
    shop.shell.script("mkdir new; echo x >new/x; image/oci/mkoci new demo/new:1 new.tar")
    page.go("nodes")
    page.click("Load an image")
    page.upload(shop.shell.dir / "new/x")
    page.click("Load")
    page.shows("node1: ", "node3: ", at="dialog [role=alert]")
    page.confirm("Cancel")
    page.click("Load an image")
    page.upload(shop.shell.dir / "new.tar")
    page.click("Load")
    page.shows("node1 has", "node2 has", "node3 has", "demo/new:1", at="dialog .notice")
    page.picture("image-load")
    page.confirm("Close")
    expect("demo/new:1" in (listed := shop.shell.script("keelson image list node3")), listed)


STEPS = [a_volume_is_exported_and_imported_into_a_new_claim, files_are_removed,
         an_ordinary_archive_replaces_a_volume_and_a_truncated_one_does_not, an_image_is_loaded_into_all_nodes]
