"""Commands about hasteward itself."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the commands ``config show``, ``get file``, ``schema``, ``completion`` and ``version``."""
    return (
        CommandSpec(
            "config show",
            "Print every setting and where its value comes from.",
            f"{__name__}.config:COMMAND",
            section="This installation",
        ),
        CommandSpec(
            "get file",
            "Print a bundled file, such as an S3 bucket policy.",
            f"{__name__}.file:COMMAND",
            section="This installation",
        ),
        CommandSpec(
            "schema",
            "Print the JSON Schema of a command's result.",
            f"{__name__}.schema:COMMAND",
            section="This installation",
        ),
        CommandSpec(
            "completion",
            "Print the tab completion script for a shell.",
            f"{__name__}.completion:COMMAND",
            section="This installation",
        ),
        CommandSpec(
            "version", "Print the version.", f"{__name__}.version:COMMAND", section="This installation"
        ),
    )
