"""``hasteward completion SHELL``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from hasteward.cli.command import Answer, Argument, Command

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint

# The scripts speak typer's protocol. Typer's own scripts offer file names whenever nothing else matches, even
# for a cluster or an engine.
# shellcheck shell=bash
# shellcheck disable=SC2207  # IFS is a line break, and bash 3 lacks mapfile
_BASH = r"""
_hasteward_completion() {
    local IFS=$'\n' word words=() current=${COMP_WORDS[COMP_CWORD]#=}
    # bash splits --flag=value into three words
    for word in "${COMP_WORDS[@]:0:COMP_CWORD}"; do
        [[ $word == = ]] || words+=("$word")
    done
    case ${words[${#words[@]}-1]} in
        -c|--cluster|-e|--engine) compopt +o default 2>/dev/null ;;
    esac
    COMPREPLY=($(env COMP_WORDS="${words[*]} $current" COMP_CWORD=${#words[@]} \
        _HASTEWARD_COMPLETE=complete_bash "$1"))
    return 0
}
complete -o default -F _hasteward_completion hasteward
"""
_ZSH = r"""
#compdef hasteward
_hasteward_completion() {
    local line="${words[1,$CURRENT]}" action
    action=$(env _TYPER_COMPLETE_ARGS="$line" _HASTEWARD_COMPLETE=complete_zsh hasteward)
    [[ $action == _files && $line =~ ' (-c|--cluster|-e|--engine)[ =][^ ]*$' ]] && return 1
    compset -P 1 '--[^=]#='
    eval $action
}
compdef _hasteward_completion hasteward
"""
_FISH = r"""
function __hasteward_complete
    env _HASTEWARD_COMPLETE=complete_fish _TYPER_COMPLETE_FISH_ACTION=$argv[1] \
        _TYPER_COMPLETE_ARGS=(commandline -cp) hasteward
end
complete hasteward --no-files --condition '__hasteward_complete is-args' \
    --arguments '(__hasteward_complete get-args)'
complete hasteward --exclusive -s c -l cluster -s e -l engine --arguments '(__hasteward_complete get-args)'
"""
_SCRIPTS = {"bash": _BASH, "zsh": _ZSH, "fish": _FISH}
SHELLS = tuple(_SCRIPTS)


def _text(data: Any, _paint: Paint) -> Iterable[str]:
    yield data["script"]


def _answer(inputs: Inputs) -> Answer:
    script = _SCRIPTS[inputs.word("shell")].strip()
    return Answer({"script": script}, _text)


COMMAND = Command(
    _answer,
    "Tab completes commands, options, engines, and the clusters, repositories and jobs of the configuration"
    " file. To try it, run `source <(hasteward completion bash)`. To install it, save the output as"
    " ~/.local/share/bash-completion/completions/hasteward.",
    arguments=(Argument("shell", SHELLS),),
    examples=("hasteward completion bash", "hasteward completion zsh"),
)
