"""The web console in Chromium, used as a person would: by the text of links, buttons and labels."""

import os
import time
from pathlib import Path
from typing import Any

from selenium.common import exceptions
from selenium.webdriver import ActionChains, Keys

from browser import Browser
from control import expect
from waiting import retry

# The page changes between finding an element and using it.
MOVED = (exceptions.StaleElementReferenceException, exceptions.ElementClickInterceptedException)
SCOPE = "(document.querySelector('dialog[open]') ?? document)"
CLIPBOARD = """const [target, type, text] = arguments, clipboardData = new DataTransfer();
    clipboardData.setData('text/plain', text);
    target.dispatchEvent(new ClipboardEvent(type, {clipboardData, bubbles: true, cancelable: true}));
    return clipboardData.getData('text/plain')"""


class Page(Browser):
    def go(self, path: str) -> None:
        self.run("""if (location.hash === arguments[0]) return;
                    location.hash = arguments[0];
                    return new Promise(done => addEventListener('hashchange', () => setTimeout(done), {once: true}))""", "#/" + path)

    def texts(self, selector: str) -> list[str]:
        return [" ".join(text.split()) for text in self.run(
            "return [...document.querySelectorAll(arguments[0])].map(e => e.localName === 'textarea' ? e.value : e.innerText)", selector)]

    def shows(self, *parts: str, at: str = "body") -> str:
        """Waits until one element has all the parts, and returns its text."""
        def look() -> str:
            found = [text for text in self.texts(at) if all(part in text for part in parts)]
            if not found:
                raise AssertionError(f"no {at} has {parts}: {self.texts(at) or self.texts('main')}")
            return found[0]
        return str(retry(look))

    def row(self, *parts: str) -> str:
        return self.shows(*parts, at="tbody tr")

    def loses(self, part: str, at: str = "body") -> None:
        retry(lambda: expect(not (left := [text for text in self.texts(at) if part in text]), f"{at} still has {part!r}: {left}"))

    def settle(self) -> None:
        self.until("return document.querySelector('h1') && !document.querySelector('[aria-busy=true]')")

    def click(self, text: str) -> None:
        """The last link or enabled button with this text. With * at the end, one that starts so."""
        script = f"""return [...{SCOPE}.querySelectorAll('a, button:not([aria-disabled=true])')].findLast(
            ({{textContent}}) => arguments[0].endsWith('*') ? textContent.startsWith(arguments[0].slice(0, -1)) : textContent === arguments[0])"""

        def press() -> None:
            element = self.until(script, text)
            # By key, because a live update can move the element away from under the pointer.
            element.send_keys(Keys.ENTER)
        retry(press, errors=MOVED)

    def offers(self, *texts: str) -> list[str]:
        """Those of these links and buttons that the page has, once it knows the user's rights."""
        self.settle()
        return [text for text in texts if text in self.texts("main a, main button")]

    def field(self, label: str, tags: str = "input, textarea") -> Any:
        return self.until(f"""return [...{SCOPE}.querySelectorAll(arguments[1])].find(
            e => (e.ariaLabel ?? e.labels[0]?.firstChild.textContent) === arguments[0] && !e.readOnly)""", label, tags)

    def fill(self, label: str, text: str) -> None:
        self.run("arguments[0].focus(); arguments[0].select()", self.field(label))
        self.driver.execute_cdp_cmd("Input.insertText", {"text": text})

    def select_yaml(self) -> Any:
        editor = self.until("return document.querySelector('.editor:not([hidden]) .cm-content:not([aria-readonly])')")
        editor.send_keys(Keys.CONTROL, "a")
        return editor

    def yaml(self) -> str:
        """By copying, because the editor renders only the visible lines."""
        return str(self.run(CLIPBOARD, self.select_yaml(), "copy", ""))

    def paste_yaml(self, text: str) -> None:
        self.run(CLIPBOARD, self.select_yaml(), "paste", text)

    def upload(self, *files: Path) -> None:
        self.until("return document.querySelector('[type=file]')").send_keys("\n".join(map(str, files)))

    def choose(self, label: str, option: str) -> None:
        self.until("return [...arguments[0].options].find(o => o.text === arguments[1])", self.field(label, "select"), option).click()

    def press(self, *keys: str) -> None:
        ActionChains(self.driver).send_keys(*keys).perform()

    def focused(self) -> str:
        return str(self.run("const e = document.activeElement; return e.ariaLabel ?? e.textContent"))

    def tab_to(self, text: str) -> None:
        for _ in range(80):
            self.press(Keys.TAB)
            if self.focused() == text:
                return
        raise AssertionError(f"Tab does not reach {text!r}")

    def confirm(self, verb: str) -> None:
        self.shows(at="dialog[open]")
        self.click(verb)
        self.loses("", at="dialog")

    def refused(self, action: str, verb: str, error: str, close: bool = True) -> None:
        self.click(action)
        self.shows(at="dialog[open]")
        self.click(verb)
        self.shows(error, at="dialog [role=alert]")
        if close:
            self.confirm("Cancel")

    def capture(self, path: Path) -> None:
        for variant, width, scheme in (("phone", 390, "light"), ("phone-dark", 390, "dark"), ("dark", 1280, "dark"), ("light", 1280, "light")):
            self.emulate(width, 800, scheme)
            self.settle()
            time.sleep(0.3)
            self.driver.save_screenshot(f"{path}-{variant}.png")

    def picture(self, name: str) -> None:
        if directory := os.environ.get("SCREENSHOTS"):
            self.capture(Path(directory, name))

    def emulate(self, width: int, height: int, scheme: str = "light") -> None:
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": scheme}]})
