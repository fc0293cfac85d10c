"""Keep the start-up files of an SSH login, such as ``~/.bashrc``, out of a command's input and output.

They run before the command, on its pipes: what they read is lost, and what they print would pass for data.
So the command waits behind a gate until they are done. That costs the time of a login, during which other
commands could start, so the gate also finds out whether later commands need it::

    we:    #early                   a start-up file that reads takes this line
    gate:  hasteward-gate           the lines before this one are the login's
    we:    #late
    gate:  #early                   an empty line, if the login has taken it
"""

from __future__ import annotations

from collections.abc import Sequence

from hasteward.adapters.host.stream import ProcessStream
from hasteward.ports.kubernetes import StreamStalled

_GREETING = "hasteward-gate"
#: These are comments, in case a start-up file has started another shell, which takes them for commands.
_EARLY = "#early"
_LATE = "#late"
_GATE = f"""echo {_GREETING}
_seen=; while read -r _line && [ "$_line" != '{_LATE}' ]; do _seen=$_line; done
echo "$_seen"; exec "$@"
"""


def gated_argv(argv: Sequence[str]) -> list[str]:
    """Return the command that runs `argv` after `pass_gate`."""
    return ["sh", "-c", _GATE, "sh", *argv]


def pass_gate(stream: ProcessStream, place: str) -> bool:
    """Let a gated command start in `place`. Return whether the login has left its input and output alone.

    If the login fails, the stream's stderr and exit status say why.
    """
    is_quiet = True
    stream.send_line(_EARLY)
    try:
        while (line := stream.receive_line()) != _GREETING:
            if line is None:
                return False
            is_quiet = False
            if line.endswith(_GREETING):
                break
    except StreamStalled as error:
        raise StreamStalled(
            f"the login to {place} has not started the command: {error.message}",
            hint="check the server and the network, and that no start-up file there, such as ~/.bashrc, waits"
            " for input",
            code="via.login_stalled",
        ) from error
    stream.send_line(_LATE)
    return stream.receive_line() == _EARLY and is_quiet
