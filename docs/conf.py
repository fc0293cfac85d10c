"""Sphinx's configuration. The pages are plain Markdown: what only a site needs is added here."""

from __future__ import annotations

import re
from pathlib import Path

from docutils import nodes
from sphinx.application import Sphinx

import hasteward

project = "hasteward"
release = hasteward.__version__
extensions = ["myst_parser"]
myst_heading_anchors = 6
highlight_language = "none"
smartquotes = False  # they would turn the hyphens of --force into a dash

# The source is the whole checkout, because pages link to files outside of docs/.
root_doc = "docs/README"
source_suffix = {".md": "markdown", ".py": "markdown"}
include_patterns = [
    "*.md",
    "docs/**.md",
    "tests/README.md",
    "tests/lab/README.md",
    "tests/downstream/hasteward-*/**.py",
]
exclude_patterns = [".*", "**/.*", "dist"]

html_theme = "furo"
html_title = f"{project} {release}"
html_copy_source = html_show_copyright = html_use_index = False
html_search_scorer = str(Path(__file__).with_name("scorer.js"))

#: The lists of these pages are the navigation.
CONTENTS_PAGES = (root_doc, "docs/developers/README")
#: These pages contain almost every word of the manual, so their text would match every search.
UNSEARCHED_PAGES = re.compile(r"docs/README|docs/developers/api.*")


def add_navigation(_app: Sphinx, name: str, source: list[str]) -> None:
    """Turn the lists of a contents page into navigation. Sphinx warns of a page that no list has."""
    if name in CONTENTS_PAGES:
        for section in source[0].split("\n## ")[1:]:
            links = re.findall(r"^\* \[(.+?)\]\((.+?)\.md\)", section, re.MULTILINE)
            entries = "".join(f"{title} <{page}>\n" for title, page in links)
            source[0] += f"\n```{{toctree}}\n:hidden:\n:caption: {section.splitlines()[0]}\n\n{entries}```\n"


def hide_from_search(_app: Sphinx, name: str, source: list[str]) -> None:
    """Leave a page's text out of the search. `index_names` still makes the API's names searchable."""
    if UNSEARCHED_PAGES.fullmatch(name):
        source[0] = f"---\nno-search: true\n---\n{source[0]}"


def show_example(app: Sphinx, name: str, source: list[str]) -> None:
    """A file of an example becomes a page; a link to it would otherwise start a download."""
    if app.env.doc2path(name).suffix == ".py":
        head = f"---\norphan: true\nno-search: true\n---\n# `{Path(name).name}.py`\n\n`{name}.py`"
        source[0] = f"{head}\n\n````python\n{source[0]}````\n"


def index_names(app: Sphinx, page: nodes.document) -> None:
    """Let a search for a public name find its definition."""
    if module := re.fullmatch(r"Python API: (\S+)", page.next_node(nodes.title).astext()):
        for section in page.findall(nodes.section):
            if heading := re.fullmatch(r"(class|function|type|constant) (\w+)", section[0].astext()):
                kind = heading[1].replace("constant", "data")
                app.env.domains.python_domain.note_object(
                    f"{module[1]}.{heading[2]}", kind, section["ids"][0]
                )


def write_index(app: Sphinx, _error: Exception | None) -> None:
    """Lead from the root of the site to the start page."""
    redirect = f'<!doctype html><meta http-equiv="refresh" content="0; url={root_doc}.html">\n'
    (app.outdir / "index.html").write_text(redirect, encoding="utf-8")


def setup(app: Sphinx) -> None:
    """Sphinx calls this first."""
    app.connect("source-read", add_navigation)
    app.connect("source-read", hide_from_search)
    app.connect("source-read", show_example)
    app.connect("doctree-read", index_names)
    app.connect("build-finished", write_index)
