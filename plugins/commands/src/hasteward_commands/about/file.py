"""``hasteward get file [NAME]``: the files in the folder ``deploy`` beside the module of a plugin."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hasteward.cli.command import Answer, Argument, Command
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.domain.suggestion import Hint, Suggestion

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward.plugins import Plugins


def _bundled_files(plugins: Plugins) -> dict[str, Path]:
    """Return the files that the plugins ship, keyed by their name in a checkout: ``deploy/PLUGIN/FILE``."""
    files = {}
    for plugin in plugins.loaded:
        module_name = plugin.origin.partition(":")[0]
        module_file = getattr(sys.modules.get(module_name), "__file__", None)
        if not module_file:
            continue
        for path in Path(module_file).with_name("deploy").glob("*.*"):
            files[f"deploy/{plugin.name}/{path.name}"] = path
    return dict(sorted(files.items()))


def _text(data: Any, _paint: Paint) -> Iterable[str]:
    """Yield the lines of the requested file, or the names of all files if no file was requested."""
    yield from data["text"].splitlines() if "text" in data else data["files"]


def _answer(inputs: Inputs) -> Answer:
    files = _bundled_files(inputs.execution.plugins)
    name = inputs.word("name")
    if not name:
        return Answer({"files": list(files)}, _text)
    if name not in files:
        raise InvalidInput(
            f"no file {name!r} comes with hasteward",
            hint=Hint("list them: ", Suggestion("get file")),
            code="file.unknown",
        )
    return Answer({"text": files[name].read_text(encoding="utf-8")}, _text)


COMMAND = Command(
    _answer,
    "Without NAME, lists the bundled files. For systemd units or a cron entry, use `hasteward timer"
    " install`.",
    arguments=(Argument("name", required=False),),
    exit_codes={ExitCode.INVALID: "there is no such file"},
    examples=("hasteward get file", "hasteward get file deploy/s3/backup-policy.json"),
    without_file=True,
)
