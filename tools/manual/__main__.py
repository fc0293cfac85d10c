"""Writes the generated pages of docs/reference and docs/developers from the code.

usage: tools/docs [--check]     --check writes nothing and names the files that are not current (exit 1)
"""

from __future__ import annotations

import gc
import json
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import api
from answers import json_answers, schema_file
from codes import codes
from conformance import conformance
from contract import hooks
from metrics import metrics
from options import commands, configuration
from resources import resources

from hasteward.cli.catalog import Catalog
from hasteward_commands.about import json_schema as schema

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
MADE = "<!-- Made by tools/docs from the code; do not edit. -->\n"


def main() -> int:
    """Write the pages, or with ``--check`` compare them."""
    pages = {DOCS / name: text for name, text in files()}
    known = {path for path in DOCS.rglob("*.md") if MADE in path.read_text("utf-8")}
    known.update(DOCS.glob("reference/schema/*"))
    stale = [path for path, text in pages.items() if not path.exists() or path.read_text("utf-8") != text]
    surplus = sorted(known - set(pages))
    if sys.argv[1:] == ["--check"]:
        for path in [*stale, *surplus]:
            print(f"{path.relative_to(ROOT)} is not current; run tools/docs")
        return 1 if stale or surplus else 0
    for path in stale:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(pages[path], encoding="utf-8")
        print(f"wrote {path.relative_to(ROOT)}")
    for path in surplus:
        path.unlink()
        print(f"removed {path.relative_to(ROOT)}")
    return 0


def files() -> Iterator[tuple[str, str]]:
    """Yield the path below docs and the text of each generated file."""
    makers: dict[str, Callable[[], Iterator[str]]] = {
        "reference/commands.md": commands,
        "reference/configuration.md": configuration,
        "reference/codes.md": codes,
        "reference/metrics.md": metrics,
        "reference/resources.md": resources,
        "reference/json.md": json_answers,
        "developers/hooks.md": hooks,
        "developers/conformance.md": conformance,
        **{f"developers/{file}": partial(api.page, module) for module, file in api.PAGES.items()},
    }
    for name, maker in makers.items():
        title, *rest = maker()
        yield name, "\n".join([title, "", MADE, *rest]).rstrip() + "\n"
    for command in schema.with_schema(Catalog()):
        yield f"reference/{schema_file(command)}", json.dumps(schema.schema(command), indent=2) + "\n"
    yield "reference/schema/events.json", json.dumps(schema.events_schema(), indent=2) + "\n"
    yield "reference/schema/report.json", json.dumps(schema.report_schema(), indent=2) + "\n"


if __name__ == "__main__":
    gc.disable()  # The syntax trees live to the end, so scanning them only costs time.
    sys.exit(main())
