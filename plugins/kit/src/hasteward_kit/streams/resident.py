r"""A shell that stays in a pod or on a host, and runs one short command after another (dash, bash, busybox).

The rules in `wrapper.py` hold here too: nothing is written there, each process is reaped by its own parent,
and the end of the input ends the command, unless that is an upload. The shell runs each command in the
background and reads on, so it is its own watcher of the input. It starts by saying that it is ready. Then::

    we:     \n <program>\n                      a ping, which runs nothing
    shell:  <name> ready\n                      and on stderr: <name> clear\n
    we:     \n <length>\n <assignments>\n       a request that is not complete runs nothing
    shell:  <output> <nonce> status 0\n         this passes through the digest, like the output
            <hex digest>  -\n                   not behind local pipes
            <nonce> end <algorithm>\n           and on stderr, after the command's own: <nonce> end\n

A shell remembers its folder and its programs, which a new process would look up again. So at each ping it
checks that they are still there, and that it finds the next command's program. If not, it exits, and a new
shell takes the command.

A dead kubelet closes nothing, and no later run looks for an idle shell. So the shell exits when it has been
idle for six to nine seconds. dash cannot read with a timeout, so a clock process signals it.

A command that leaves a server behind should give it a process group of its own: a later command that has to
be ended takes the shell's whole group with it.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from hasteward.ports.shells import ShortCommand
from hasteward.streams.proof import Algorithm
from hasteward_kit.streams.wrapper import CHOOSE_SHORT_PROGRAMS

#: a ping that asks for no program
PING = b"\n\n"
_PROGRAM_NAME = re.compile(r"\w[\w.+-]*", re.ASCII)
#: The shell holds a request in its memory, several times. A larger command gets a process of its own.
_MAX_REQUEST_BYTES = 1024 * 1024
#: Behind local pipes a new process costs little: as much as the shell spends on parsing so many bytes.
_MAX_LOCAL_REQUEST_BYTES = 64 * 1024
#: more than the lines that follow the output of a command
ANSWER_OVERHEAD = 256
_PRINTABLE = re.compile(rb"[ -~\t\n]*")
_NEEDS_OCTAL = re.compile(rb"[^ -~]|[%\\'-]")
_DIGEST_LINE = re.compile(rb"([0-9a-f]{64}) [ *](?:-|stdin)\n\Z")

#: $a, $d, $n and $t come from `CHOOSE_SHORT_PROGRAMS`. Other names begin with an underscore, so that none is
#: a variable of the environment. An idle shell waits in /, where it keeps no file system busy.
#:
#: The clock uses URG, which harms no process that may have got the number of a killed shell. It can
#: interrupt only the reading of an empty line, because busybox would drop the part of a line that it has
#: read. A process that has just been forked can miss a TERM. So the clock ends its `sleep` with KILL, and
#: gets another TERM if it ticks again. A trapped signal interrupts `wait`, which is repeated or shielded.
_START = r"""_name=${0##*:} _folder= _job= _upload= _lf='
'
if [ -d "$PWD" ] && cd "$PWD" 2>/dev/null; then _folder=$PWD; cd /; fi
{
  trap 'trap "" TERM; kill -KILL $!; wait; exit' TERM
  while sleep 3 & wait $!; do kill -URG $$ || exit; done
} </dev/null >/dev/null 2>&1 &
_clock=$!
is_busy() { jobs >/dev/null; [ -n "$_job" ] && kill -0 "$_job" 2>/dev/null; }
finish() {
  trap 'kill "$_clock"' URG; trap : TERM HUP PIPE
  exec 2>/dev/null
  kill "$_clock"
  for _signal in TERM 0 0 0 TERM KILL; do
    is_busy && [ -z "$_upload" ] || break
    kill -"$_signal" 0
    sleep 1
  done
  until wait; do :; done
  exit "$1"
}
tick() {
  _ticked=1
  if is_busy; then _idle=0; else _idle=$((_idle + 1)); fi
  [ "$_idle" -lt 3 ] || finish 0
}
await() {
  _idle=0
  trap tick URG
  until _ticked=; read -r _line; do [ -n "$_ticked" ] || finish 0; done
  trap - URG
}
trap 'finish 1' TERM HUP PIPE
[ -z "$t" ] || finish 1
"""

# shellcheck disable=SC2154  # each request assigns $_data and $_nonce
#: An upload's output is the data that its command has taken. The command reads the feed from descriptor 7.
_RUN = r"""run() {
  trap : TERM PIPE
  if [ -n "$_upload" ]; then
    { { printf %s "$_data" && printf %s "$_data" >&4; } |
      { trap : TERM PIPE; printf %s "$_feed" 8<&- | $n "$@" 7<&0 <&8 8<&- >&2; } 8<&0 4>&-; } 4>&1
  elif [ -n "$_feed" ]; then printf %s "$_feed" | $n "$@"
  else $n "$@"
  fi
  printf '%s status %s\n' "$_nonce" "$?"
}
"""

#: `read` makes a system call for each byte, so `head` reads a long request. After a TERM there is no end
#: line: nobody reads it, and the write could block forever. COPY also waits for background processes of the
#: command, whose output would otherwise end up in a later answer. COPIERS are its programs.
_LOOP = r"""ready() { echo "$_name clear" >&2; echo "$_name ready"; }
is_current() {
  hash -r
  for _each in head COPIERS ${n%% *} $_program; do command -v "$_each" || return; done
  [ -z "$_folder" ] || { cd "$_folder" && cd /; }
} >/dev/null 2>&1
ready
while await; do
  [ -z "$_job" ] || wait "$_job"
  _job=
  read -r _program && is_current || finish 0
  ready
  await
  read -r _length || finish 0
  if [ "$_length" -lt 1000 ]; then IFS= read -r _line; else _line=$(exec head -c "$((_length + 1))"); fi
  [ "${#_line}" = "$_length" ] || finish 1
  eval "$_line" 2>/dev/null
  {
    trap 't=1' TERM PIPE; trap - INT QUIT
    [ -z "$_folder" ] || cd "$_folder" || exit
    run "$@" 3>&- | COPY
    trap - TERM PIPE
    [ -z "$t" ] || exit
    echo "$_nonce end" >&2
    echo "$_nonce end $a"
  } </dev/null 3>&1 &
  _job=$!
done
"""


@dataclass(frozen=True, slots=True)
class ParsedAnswer:
    """What a shell wrote for one command. `digest` was computed there, from `digested`; "" if it has none."""

    stdout: bytes
    exit_status: int
    digested: bytes
    digest: str


def resident_argv(*, mark: str, run: str, name: str, is_local: bool) -> list[str]:
    """Return the command that starts a resident shell. `mark`, `run` and `name` show in the process list."""
    if is_local:
        loop = _LOOP.replace("COPY", "cat >&3").replace("COPIERS", "cat")
    else:
        loop = _LOOP.replace("COPY", "tee /dev/fd/5 5>&1 >&3 | $d").replace("COPIERS", "tee ${d%% *}")
    return ["sh", "-c", CHOOSE_SHORT_PROGRAMS + _START + _RUN + loop, f"{mark}:{run}:{name}", "auto", "0"]


def encode_ping(program: str) -> bytes:
    """Return a ping that only a shell answers which finds `program` on its PATH.

    A later login may have another PATH. A program that is named by its path does not depend on that.
    """
    return f"\n{program}\n".encode() if _PROGRAM_NAME.fullmatch(program) else PING


def encode_request(command: ShortCommand, nonce: str, *, is_local: bool) -> bytes | None:
    """Return the bytes that make a shell run `command`; None if it is too large, or has a NUL byte."""
    words = [word.encode("utf-8", "surrogateescape") for word in command.argv]
    data = command.data or b""
    texts = [*words, command.feed, data]
    limit = _MAX_LOCAL_REQUEST_BYTES if is_local else _MAX_REQUEST_BYTES
    if sum(map(len, texts)) > limit or any(b"\0" in text for text in texts):
        return None
    upload = b"" if command.data is None else b"1"
    variables = (nonce.encode(), upload, _quoted(command.feed), _quoted(data))
    line = b"_nonce=%s _upload=%s _feed=%s _data=%s; set -- " % variables + b" ".join(map(_quoted, words))
    return b"\n%d\n%s\n" % (len(line), line)


def _quoted(text: bytes) -> bytes:
    """Return a shell word for `text`, in one line of ASCII, which all shells read alike in any locale."""
    if _PRINTABLE.fullmatch(text):
        return b"'%s'" % text.replace(b"'", b"'\\''").replace(b"\n", b"'\"$_lf\"'")
    # A command substitution drops the newlines at its end.
    body = text.rstrip(b"\n")
    octal = _NEEDS_OCTAL.sub(lambda match: b"\\%03o" % match[0][0], body)
    return b"\"$(printf '%s')%s\"" % (octal, b"$_lf" * (len(text) - len(body)))


def ending_algorithm(output: bytes | bytearray, nonce: str) -> Algorithm | None:
    """Return the algorithm that the last line of an answer names; None if `output` does not end with it."""
    for algorithm in Algorithm:
        if output.endswith(f"{nonce} end {algorithm}\n".encode()):
            return algorithm
    return None


def parse_answer(output: bytes, nonce: str, *, is_local: bool) -> ParsedAnswer | None:
    """Take apart an answer that has its last line. Return None if it lacks the exit status.

    Background processes of the command may have written behind the line of the status.
    """
    digested = output[: output.rindex(f"{nonce} end ".encode())]
    digest = ""
    digest_line = _DIGEST_LINE.search(digested, max(0, len(digested) - ANSWER_OVERHEAD))
    if digest_line and not is_local:
        digest = digest_line[1].decode()
        digested = digested[: digest_line.start()]
    before, _, after = digested.rpartition(f"{nonce} status ".encode())
    status, _, late = after.partition(b"\n")
    if len(after) == len(digested) or not status.isdigit():
        return None
    return ParsedAnswer(before + late, int(status), digested, digest)
