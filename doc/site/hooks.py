"""Adapts the manual's Markdown to MkDocs, so that the same pages also work in the repository.

The README becomes the first page. Pointers of moved pages and the generators stay out of the site.
A link to a file outside doc/ goes to REPOSITORY_URL, or becomes plain text without that variable.
Tested in t/lint/external/mkdocs.sh.
"""

import os
import posixpath
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, Files

LINK = re.compile(r"\[((?:[^][]|\[[^][]*\])*)\]\((?![a-z]+:|#)([^)\s]+)\)")
ASSETS = (".png", ".svg", ".css")


def is_published(file: Any, docs: Path) -> bool:
    path = Path(file.abs_src_path)
    if docs not in path.parents:
        return True  # a file of the theme
    if path.suffix == ".md":
        return "This page has moved to" not in path.read_text(encoding="utf-8")[:200]
    return path.suffix in ASSETS


def on_files(files: Any, config: Mapping[str, Any]) -> Any:
    docs = Path(config["docs_dir"])
    readme = File("README.md", str(docs.parent), config["site_dir"], config["use_directory_urls"])
    return Files([readme, *(file for file in files if is_published(file, docs))])


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    name = page.file.src_uri
    folder = "" if name == "README.md" else posixpath.dirname("doc/" + name)
    repository = os.environ.get("REPOSITORY_URL")

    def relink(link: re.Match[str]) -> str:
        text, target = link[1], posixpath.normpath(posixpath.join(folder, link[2]))
        if target.startswith(("doc/", "README.md")):
            inside = target.removeprefix("doc/")
            return f"[{text}]({posixpath.relpath(inside, posixpath.dirname(name) or '.')})"
        return f"[{text}]({repository}/{target})" if repository else text

    return LINK.sub(relink, markdown)
