#!/usr/bin/env python3
"""tests/docs/pictures.py DIR: writes the manual's pictures to DIR. `make pictures` runs it. Needs root.

It installs a guest from the build's ISO, and shows its screen, its setup page, its web console and its rescue page. The guest
is deleted afterwards, so the codes and fingerprints in the pictures open nothing."""

import io
import sys
from contextlib import ExitStack
from pathlib import Path

from PIL import Image

import pages

sys.path[:0] = [str(pages.TOP / "tests" / name) for name in ("lib", "boot", "cluster/ui")]
import hosts  # noqa: E402
import setup_page_long  # noqa: E402
import steps  # noqa: E402
from lan import NtpServer  # noqa: E402
from page import Page  # noqa: E402
from pc import run  # noqa: E402
from pods import same  # noqa: E402
from shop import DATABASE, VIEWS  # noqa: E402
from uefi_machine import SLOW  # noqa: E402
from waiting import until  # noqa: E402

CONSOLE_WIDTH, CONSOLE_HEIGHT, FORM_WIDTH = 1280, 720, 900
COLORS, MARGIN = 256, 16
RESCUE_PORT = 10270


class Album:
    def __init__(self, directory: Path) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self.directory = directory

    def save(self, name: str, image: Image.Image) -> None:
        assert name in pages.PICTURES, f"add {name} to PICTURES in pages.py"
        assert image.getcolors(1) is None, f"{name} is blank"
        palette = image.convert("RGB").quantize(COLORS, dither=Image.Dither.NONE)
        palette.save(self.directory / f"{name}.png", optimize=True)

    def add_page(self, name: str, page: Page, width: int = CONSOLE_WIDTH, height: int = CONSOLE_HEIGHT) -> None:
        page.driver.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
        page.emulate(width, height)
        page.settle()
        page.run("""document.activeElement.blur();
                    scrollTo(0, 0);
                    return new Promise(drawn => requestAnimationFrame(() => requestAnimationFrame(drawn)))""")
        self.save(name, Image.open(io.BytesIO(page.driver.get_screenshot_as_png())))

    def add_form(self, name: str, page: Page) -> None:
        """The whole of a page that has no menu."""
        page.emulate(FORM_WIDTH, 200)
        self.add_page(name, page, FORM_WIDTH, page.run("return document.documentElement.scrollHeight"))

    def add_screen(self, name: str, guest: setup_page_long.Guest, min_rows: int) -> None:
        """Without its empty part, once it has that many rows of 16 pixels."""
        def text_on_screen() -> Image.Image:
            guest.monitor(f"screendump {guest.dir / 'screen.ppm'}")
            with Image.open(guest.dir / "screen.ppm") as screen:
                left, top, right, bottom = screen.getbbox() or (0, 0, 0, 0)
                return screen.crop((left - MARGIN, top - MARGIN, right + MARGIN, bottom + MARGIN))
        self.save(name, until(text_on_screen, lambda text: text.height >= 16 * min_rows + 2 * MARGIN))


def install(album: Album, world: setup_page_long.World) -> None:
    guest, page = world.bios, world.page
    guest.boot(world.iso)
    server, code = guest.wait(r"(?s)setup page  (https://\S+).*?code +(\S+)\s+fingerprint", SLOW).groups()
    album.add_screen("screen-installer", guest, min_rows=6)
    page.log_in(server, code)
    page.fill("Node name (optional)", "node1")
    album.add_form("setup-form", page)
    NtpServer(setup_page_long.HOST)  # or the screen has a note about the clock
    page.fill("More settings, as in keelson.yaml (optional)", f"network: {{ntp: [{setup_page_long.HOST}]}}")
    page.click("Continue")
    page.shows(f"Download {setup_page_long.KUBECONFIG}")
    album.add_form("setup-review", page)
    page.download(guest.kubeconfig().parent, setup_page_long.KUBECONFIG, setup_page_long.RECOVERY, "backup-passphrase.txt")
    page.click("Install")
    guest.wait_ready(guest.wait("Keelson: installed on /dev/vda", SLOW).end())
    guest.wait_node("node1")
    guest.wait(r"health +ok")
    album.add_screen("screen-node", guest, min_rows=14)


def deploy_shop(guest: setup_page_long.Guest) -> None:
    """An application with a database, and one of each common fault."""
    archive = guest.dir / "web.tar"
    run(pages.TOP / "image/demo", "web", archive)
    run(guest.binary, "image", "load", "--kubeconfig", guest.kubeconfig(), archive)
    guest.k("apply", "-f", "-", input=(pages.TOP / "tests/cluster/ui/shop.yaml").read_text().replace("node2", "node1"))
    guest.api().wait_condition("pod", "db-0", namespace="shop")


def show_console(album: Album, page: Page) -> None:
    page.click("Not now")
    for problem in ("CrashLoopBackOff", "exited with code 3"), ("Broken route",), ("Pending", "report"):
        page.row(*problem)
    page.shows("m of 1 core", at="main")  # an emulated CPU is fully used while the pods start
    album.add_page("console-overview", page)

    page.go(VIEWS["deploy"])
    for label, text in (("Image", "nginx:1.29"), ("Port that it listens on (optional)", "80"),
                        ("Host name for HTTP (optional)", "www.example.com")):
        page.fill(label, text)
    album.add_page("console-deploy", page)

    page.go(DATABASE + "/terminal")
    page.click("Connect")
    page.shows("Connected", "/ #")
    page.press("echo hello >/data/note; ls -l /data\n")
    page.shows(" note", at="main")
    album.add_page("console-terminal", page)

    page.go(VIEWS["nodes"])
    page.row("node1", "Ready")
    page.click("Add a node")
    page.shows("Create token", at="dialog[open]")
    album.add_page("console-add-node", page)
    page.confirm("Cancel")

    page.go(VIEWS["backups"])
    page.click("Take a backup")
    page.fill("Name", "before-upgrade")
    page.confirm("Back up")
    page.shows("before-upgrade", at="[aria-label=files]")
    album.add_page("console-backups", page)

    page.go(VIEWS["settings"])
    page.fill("Filter keys", "max_pods")
    page.fill("pods.max_pods", "200")
    page.click("Dry run")
    page.shows("Apply", at="button:not([aria-disabled=true])")
    album.add_page("console-settings", page)
    same(page.problems(), [])


def console(album: Album, world: setup_page_long.World) -> None:
    world.bios.k("wait", "--for=condition=Applied", "nodeconfiguration/backup-passphrase", "--timeout=280s")
    deploy_shop(world.bios)
    world.page.open_console()
    show_console(album, world.page)


def rescue(album: Album, world: setup_page_long.World) -> None:
    guest, page = world.bios, world.page
    position = len(guest.console())
    page.driver.get(f"https://{guest.address}:{RESCUE_PORT}")
    page.fill("Code", guest.wait(r"rescue +https://\S+ +code (\S+)\s+fingerprint", after=position)[1])
    page.fill("Recovery passphrase", (guest.kubeconfig().parent / setup_page_long.RECOVERY).read_text().strip())
    page.click("Continue")
    page.row("shop/data-db-0")
    page.row("before-upgrade")
    same(page.texts(".notice"), [])
    album.add_page("rescue-page", page, FORM_WIDTH, CONSOLE_HEIGHT)


def make(directory: Path) -> bool:
    """Prints TAP, up to the first failure. Call hosts.enter_namespace first."""
    with ExitStack() as stack:
        album, world = Album(directory), setup_page_long.World(stack)
        return all(steps.attempt(step.__name__, step, album, world) for step in (install, console, rescue))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    hosts.enter_namespace()
    sys.exit(0 if make(Path(sys.argv[1])) else 1)
