"""MkDocs hooks that build the site from the pages as they are in the checkout. Each warning fails the build."""

import logging
import posixpath
import re
import warnings
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, Files

HOME, INDEX = "README.md", "docs/README.md"
log = logging.getLogger("mkdocs.hooks")
warnings.filterwarnings("ignore", "invalid escape sequence")  # in a template of Debian 12's theme


def on_config(config: Any) -> None:
    """Takes the navigation from the index: each heading is a section, with the pages that it links to."""
    index = Path(config["docs_dir"], "README.md").read_text("utf-8")
    config["nav"] = [{"Overview": HOME}, {"Contents": INDEX}]
    for section in re.split(r"^## ", index, flags=re.M)[1:]:
        pages = dict.fromkeys(re.findall(r"\]\(([\w/-]+\.md)[#)]", section))
        config["nav"].append({section.partition("\n")[0]: [f"docs/{page}" for page in pages]})


def on_files(files: Files, config: Any) -> Files:
    """Lays the site out like the checkout, so that links between the README and the manual work."""
    def file(path: str, directory: Path) -> File:
        return File(path, str(directory), config["site_dir"], config["use_directory_urls"])

    docs = Path(config["docs_dir"])
    laid_out = [file(f"docs/{f.src_uri}", docs.parent) if docs in Path(f.abs_src_path).parents else f for f in files]
    return Files([file(HOME, docs.parent), file("site.css", Path(__file__).parent), *laid_out])


def on_page_markdown(markdown: str, **_: Any) -> str:
    """In CommonMark, what belongs to a list item is indented by its marker's width. MkDocs needs four spaces."""
    def indent(item: re.Match[str]) -> str:
        return re.sub(rf"^ {{{len(item['marker'])}}}", "    ", item[0], flags=re.M) if item["marker"] else item[0]

    fence, item = r"^```(?s:.*?)^```$", r"^(?P<marker>- |\d\. ).*(?:\n+ .*)+"
    return re.sub(f"{fence}|{item}", indent, markdown, flags=re.M)


def on_env(_env: Any, files: Any, **_: Any) -> None:
    """Checks what MkDocs 1.4 does not: anchors, and that the index lists each page."""
    pages = {f.url: f.page for f in files.documentation_pages()}
    anchors = {url: set(re.findall(r' id="([^"]+)"', page.content)) for url, page in pages.items()}
    for url, page in pages.items():
        if not page.parent and page.file.src_uri not in (HOME, INDEX):
            log.warning(f"{INDEX} does not link to {page.file.src_uri}")
        for path, anchor in re.findall(r'<a href="([^"#:]*)#([^"]+)"', page.content):
            target = posixpath.normpath(posixpath.join(posixpath.dirname(url), path)) if path else url
            if target in pages and anchor not in anchors[target]:
                log.warning(f"{page.file.src_uri} links to {pages[target].file.src_uri}#{anchor}, but there is no such heading")
