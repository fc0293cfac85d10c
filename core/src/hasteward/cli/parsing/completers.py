"""The values that Tab offers for options and arguments. Completion never uses the network."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from typing import Any

from hasteward.cli.catalog import installed
from hasteward.cli.command import Argument
from hasteward.config.setting import Setting
from hasteward.domain.errors import InvalidInput


def completer(parameter: Setting | Argument) -> Callable[[Any, str], list[str]] | None:
    """Return typer's callback that completes a value of `parameter`; None if its values are not known."""
    if not (parameter.choices or parameter.completes or parameter.name == "engine"):
        return None
    # typer recognizes the two arguments by their names
    return lambda ctx, incomplete: [word for word in _values(parameter, ctx) if word.startswith(incomplete)]


def _values(parameter: Setting | Argument, ctx: Any) -> Sequence[str]:
    if parameter.completes:
        return _configured_names(parameter.completes, ctx)
    return parameter.choices or sorted(installed().plugins().engines)


def _configured_names(kind: str, ctx: Any) -> list[str]:
    """Return the names of the config sections of one kind, from the file that the command would read."""
    from hasteward.config.file import section_names  # --help does without this import

    typed_path = ctx.params.get("config") or ctx.find_root().params.get("config")
    path = typed_path or os.environ.get("HASTEWARD_CONFIG", "")
    try:
        return section_names(path, os.environ, kind)
    except InvalidInput, OSError:
        return []  # an error message would garble the line that the user is typing
