"""``hasteward completion SHELL``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from hasteward.cli.command import Answer, Argument, Command

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint

SHELLS = ("bash", "zsh", "fish")


def _text(data: Any, _paint: Paint) -> Iterable[str]:
    yield data["script"]


def _answer(inputs: Inputs) -> Answer:
    from typer.completion import get_completion_script  # type: ignore[attr-defined]  # an implicit re-export

    script = get_completion_script(
        prog_name="hasteward", complete_var="_HASTEWARD_COMPLETE", shell=inputs.word("shell")
    )
    return Answer({"script": script}, _text)


COMMAND = Command(
    _answer,
    "Load it with `source <(hasteward completion bash)`, or install it permanently:\n\n"
    "hasteward completion bash > ~/.local/share/bash-completion/completions/hasteward",
    arguments=(Argument("shell", SHELLS),),
    examples=("hasteward completion bash", "hasteward completion zsh"),
)
