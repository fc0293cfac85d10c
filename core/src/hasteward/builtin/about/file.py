"""``hasteward get file [NAME]``: the files in the folder ``deploy`` beside the module of a plugin."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hasteward.cli.command import Answer, Argument, Command
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward.plugins import Plugins


def _files(plugins: Plugins) -> dict[str, Path]:
    """By the names that they have in a checkout: ``deploy/PLUGIN/FILE``."""
    found = {}
    for plugin in plugins.loaded:
        if module := getattr(sys.modules.get(plugin.origin.partition(":")[0]), "__file__", None):
            for path in Path(module).with_name("deploy").glob("*.*"):
                found[f"deploy/{plugin.name}/{path.name}"] = path
    return dict(sorted(found.items()))


def _text(data: Any, _paint: Paint) -> Iterable[str]:
    yield from data["text"].splitlines() if "text" in data else data["files"]


def _answer(inputs: Inputs) -> Answer:
    files, name = _files(inputs.execution.plugins), inputs.word("name")
    if not name:
        return Answer({"files": list(files)}, _text)
    if name not in files:
        raise InvalidInput(
            f"no file {name!r} comes with hasteward",
            hint="list them: hasteward get file",
            code="file.unknown",
        )
    return Answer({"text": files[name].read_text(encoding="utf-8")}, _text)


COMMAND = Command(
    _answer,
    "Without a name, lists them. The units of systemd and the line for cron are written by `timer install`.",
    arguments=(Argument("name", required=False),),
    exit_codes={ExitCode.INVALID: "there is no such file"},
    examples=("hasteward get file", "hasteward get file deploy/s3/backup-policy.json"),
    without_file=True,
)
