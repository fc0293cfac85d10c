"""Try a command prefix with its first command, and keep a login's start-up files out of that command's data.

Start-up files such as ``~/.bashrc`` run before the command, on its pipes: what they read is lost, and what
they print would pass for data. So the command waits behind a gate until they are done. The gate also shows
that the prefix starts `sh`, passes awkward arguments unchanged, and passes input. If it does not, the command
never runs.

That costs the time of a login, during which other commands could start, so the gate also finds out whether
later commands need it::

    we:    echo ...                 a start-up file that reads takes this early line
    gate:  hasteward-gate <a><>     its arguments; the lines before this one are the login's
    we:    #late
    gate:  echo ...                 an empty line, if the login has taken it
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from hasteward.domain.hosts.prefix import has_ssh
from hasteward.domain.hosts.quoting import as_lines
from hasteward.ports.host import HostRef
from hasteward.ports.kubernetes import StreamStalled
from hasteward_via.prefix_faults import Symptom, Trial, explain
from hasteward_via.stream import ProcessStream

#: The scripts spell these words with quotes, so that a prefix which prints its command does not print them.
_GREETING = "hasteward-gate "
_TERMINAL = "hasteward-terminal"
_NO_INPUT = "hasteward-no-input"
_INPUT_RAN = "hasteward-input-ran"
#: A shell that takes this line for a command gives itself away, instead of waiting for more.
_EARLY = "echo 'hasteward'-input-ran"
_LATE = "#late"
#: One line, for any login shell. If a prefix loses the quotes, the outer shell runs the part after ``true``
#: without the arguments, and takes the command for a comment.
_GATE = (
    "true; test -t 1 && echo 'hasteward'-terminal; printf '%s-gate <%s><%s>\\n' hasteward \"$1\" \"$2\";"
    " shift 2; _seen=; while read -r _line || { echo 'hasteward'-no-input; exit 1; };"
    f' [ "$_line" != \'{_LATE}\' ]; do _seen=$_line; done; echo "$_seen"; exec "$@" #'
)
#: Only characters that our scripts need, so that no prefix is refused for others.
_AWKWARD = "a  'b' \"c\" $d ${e} `f` \\\\ \\n * ; !g %s"
_LINES_KEPT = 10


def gated_argv(prefix: Sequence[str], argv: Sequence[str]) -> list[str]:
    """Return the command that runs `argv` after `pass_gate`."""
    return ["sh", "-c", _GATE, "sh", _awkward_argument(prefix), "", *as_lines(argv)]


def pass_gate(stream: ProcessStream, host: HostRef) -> bool:
    """Let a gated command start on `host`. Return whether the login has left its input and output alone.

    Raises InvalidInput if the prefix cannot work. If it fails for another reason, the stream's stderr and
    exit status say why.
    """
    try:
        outcome = _greet(stream, host.prefix)
    except StreamStalled as error:
        raise StreamStalled(
            f"the login to {host} has not started the command: {error.message}",
            hint="check the server and the network, and that no start-up file there, such as ~/.bashrc, waits"
            " for input",
            code="via.login_stalled",
        ) from error
    if not isinstance(outcome, Trial):
        return outcome
    if refusal := explain(host.prefix, outcome):
        raise refusal
    return False


def _awkward_argument(prefix: Sequence[str]) -> str:
    """Return the argument that a prefix must pass unchanged. Through ssh, we never send a newline."""
    return _AWKWARD if has_ssh(prefix) else f"{_AWKWARD}\nend"


def _greet(stream: ProcessStream, prefix: Sequence[str]) -> bool | Trial:
    """Talk to the gate. Return whether the login was quiet, or what went wrong."""
    printed: deque[str] = deque(maxlen=_LINES_KEPT)
    stream.send_line(_EARLY)
    while (line := stream.receive_line()) is not None and _GREETING not in line:
        if line.endswith(_INPUT_RAN):
            return Trial(Symptom.INPUT_RAN)
        if line.endswith(_TERMINAL):
            return Trial(Symptom.TERMINAL)
        printed.append(line)
    if line is None:
        status, output = stream.preview_failure("\n".join(printed))
        return Trial(Symptom.ENDED, status.exit_code, output)
    noise, _, arguments = line.partition(_GREETING)
    first, *further = f"<{_awkward_argument(prefix)}><>".split("\n")
    if arguments != first or any(stream.receive_line() != expected for expected in further):
        return Trial(Symptom.ARGUMENTS_CHANGED)
    stream.send_line(_LATE)
    seen = stream.receive_line()
    if seen == _NO_INPUT:
        return Trial(Symptom.NO_INPUT)
    return seen == _EARLY and not (printed or noise)
