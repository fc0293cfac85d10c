r"""The shell script that runs next to the database and proves a stream (POSIX sh: dash, bash, busybox).

Exit status 0 in a Status frame is not sufficient: a restarted container runtime reports Success for a
truncated stream. So the producer runs under this wrapper, which computes the digest in the pod and ends its
output with a trailer of fixed length::

    <nonce> <algorithm> <exit status> <hex digest>\n

The nonce is random for each stream, so no data can imitate it. Behind local pipes, which lose nothing, the
wrapper computes no digest, and the command uses our pipes directly (`local_argv`).

Downloads: a client that disconnects does not end its process in the pod. So the wrapper watches its standard
input and kills the whole process group when it closes.

Uploads: standard input is the data, and a client that dies looks like a normal end of file. So an upload must
not make anything final; that happens in a separate command, after the digest in the trailer was compared.

The server closes the stream soon after the process has ended, even if a slow client has not read everything:
the rest is lost, with status Success. So a download that is `held` waits after its trailer until its input is
closed, either by us when we have read everything, or because we are dead. So does an upload whose length is
known. The input of any other is closed by then, so it waits for a moment. containerd closes a process's input
when one of its outputs is closed, so both stay open until the end.

The wrapper writes nothing in the pod: no temporary file, no FIFO.

A killed process of ours must be reaped by its own parent. Otherwise it becomes a child of process 1, and if
that is PostgreSQL, it takes any status but 0 and 1 for a crashed backend and ends every session. So each
process is ended while its parent is alive and waits for it (`trap : TERM` in each), and the watcher of the
input before the trailer. A shell with several children traps PIPE too: it reports the first one's death on
stderr, which may have broken with the connection. A wrapped script must do the same: traps in it and in each
subshell with children, or `exec`. The wrapper's own parent may be a program of the command prefix, which dies
of the TERM. So a wrapper that was terminated exits with 1.

One TERM is not enough: a process that starts later misses it, and so does a new subshell that has not yet
reset its parent's trap. So the watcher repeats it before its KILL, late enough to let cleanups finish.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Literal

from hasteward.streams.marks import READ_MARK, STREAM_MARK
from hasteward.streams.proof import Algorithm

# The constants of the Perl below. Python fills them in, so their names take no room in the URL.
#: Linux's numbers of the system calls tee and splice
_X86_64_CALLS = (276, 275)
_AARCH64_CALLS = (77, 76)
_F_SETPIPE_SZ = 1031
_NO_FLAGS = _NO_OFFSET = 0
_INPUT_FD, _OUTPUT_FD, _DIGEST_FD = 0, 1, 5
_HIGHEST_FD = 9
_PIPE_BYTES = "1e6"
_SMALL_PIECE_BYTES = "1e5"
_PAUSE_SECONDS = ".003"

#: Copies its input to its output and to the digest. tee(1) copies every byte three times, 8 KiB at a time.
#: This uses the system calls tee and splice, which pass on pages, as many as a pipe holds.
#: It is sent between single quotes, so only its comments may contain one.
_BRANCH_SOURCE = f"""
use Config;
# Descriptors up to this number stay open in tee(1).
$^F = {_HIGHEST_FD};
$_ = $Config{{archname}};
($tee, $splice) = /^x86_64-/ ? {_X86_64_CALLS} : /^aarch64-/ ? {_AARCH64_CALLS} : ();
open DIGEST, ">&={_DIGEST_FD}";
# Enlarge the three pipes, and count those that allow it.
$large = grep fcntl($_, {_F_SETPIPE_SZ}, {_PIPE_BYTES}), *STDIN, *STDOUT, *DIGEST;

# tee gives a piece to the digest, but leaves it in the input. $left is what the output still lacks of it.
$left = $tee && -p STDIN && -p STDOUT ? syscall $tee, {_INPUT_FD}, {_DIGEST_FD}, {_PIPE_BYTES}, {_NO_FLAGS}
  : -1;
# The architecture is unknown, one end is not a pipe, or the system call is refused.
exec "tee", "/dev/fd/{_DIGEST_FD}" if $left < 0;

while ($left) {{
  # Dump programs write 4 KiB at a time, and each write would wake every process behind this one.
  # So pause after a small piece, if all three pipes can hold what arrives meanwhile.
  select undef, undef, undef, {_PAUSE_SECONDS} if $large > 2 && $left < {_SMALL_PIECE_BYTES};
  $moved = syscall $splice, {_INPUT_FD}, {_NO_OFFSET}, {_OUTPUT_FD}, {_NO_OFFSET}, $left, {_NO_FLAGS};
  die $! if $moved < 1;
  # Take the next piece when this one has been moved. At the end of the input, tee returns 0.
  $left = $left - $moved || syscall $tee, {_INPUT_FD}, {_DIGEST_FD}, {_PIPE_BYTES}, {_NO_FLAGS};
  die $! if $left < 0;
}}
"""
#: The script is sent in the URL of the request, whose length is limited. So it loses its comments, its
#: indentation, its line breaks, and the spaces after its commas.
_BRANCH = re.sub(r"\n *(#.*)?|(?<=,) ", "", _BRANCH_SOURCE)

#: $a is the algorithm; ``auto`` becomes the one that long streams from this place should use.
_START = r"""t=
trap 't=1' TERM PIPE
set -f
a=$1 m=$2; shift 2
if [ "$a" = auto ]; then
  a=sha256
  if ! { grep -qm 1 -wE 'sha_ni|sha2' /proc/cpuinfo && command -v openssl; } >/dev/null 2>&1 \
    && b2sum -l 256 </dev/null >/dev/null 2>&1; then a=blake2b-256; fi
fi
"""
#: $d computes the digest; $c "$p" copies the data to it. A short stream uses the programs that start fastest.
_CHOOSE = """c=tee p=/dev/fd/5 d=sha256sum
if [ "$a" = blake2b-256 ]; then d='b2sum -l 256'
"""
_SHORT = "elif ! command -v sha256sum >/dev/null 2>&1; then d='openssl dgst -sha256 -r'; fi\n"
_LONG = f"""elif openssl dgst -sha256 -r </dev/null >/dev/null 2>&1; then d='openssl dgst -sha256 -r'; fi
if LC_ALL=C perl -e 1 >/dev/null 2>&1; then c='env LC_ALL=C PERL5OPT= perl -e' p='{_BRANCH}'; fi
"""
# shellcheck disable=SC3045  # dash, bash and busybox all have `ulimit -v`
_LIMITS = """n=; if command -v nice >/dev/null 2>&1; then n='nice -n 5'; fi
[ "$m" = 0 ] || ulimit -v "$m"
"""
#: Takes the algorithm and the memory limit from the arguments, and sets $a, $d and $n for short commands.
CHOOSE_SHORT_PROGRAMS = _START + _CHOOSE + _SHORT + _LIMITS

#: A background subshell kills the process group when standard input closes, which means that we are gone.
#: Its last `sleep` outlives it, so no later TERM may kill that.
_LIFELINE = """(
  trap : TERM
  while read -r w; do :; done <&8
  trap '' TERM
  kill 0; sleep 4; kill 0; sleep 1
  kill -KILL 0
) >/dev/null 2>&1 3>&- &
l=$!
"""
#: bash would report the death later, unless `wait` names the process. A trapped signal interrupts `wait`.
_END_LIFELINE = """
{ kill -KILL "$l"; wait "$l"; until wait; do :; done; } 2>/dev/null"""

#: After a TERM there is no trailer: nobody reads it, and the write could block forever. If the copy to the
#: digest failed, data and digest may lack the same bytes, so there is no digest.
_TRAILER = r"""
[ -z "$t" ] || exit 1
r=255 h=none b=
for w in $o; do case $w in rc=*) r=${w#rc=} ;; branch=*) b=1 ;; -|'*'*) ;; *) h=$w ;; esac; done
[ -z "$b" ] || h=none
exec 9>&2 2>/dev/null
printf '%s %-11s %3s %64s\n' "${0##*:}" "$a" "$r" "$h" >&3"""
_END = """
exit "$r"
"""

# shellcheck disable=SC3045  # status 2 shows that this shell lacks `read -t`
#: The trailer is written in the background, and killed here if nobody reads it. A dead kubelet closes
#: nothing, so the wait for the end of the input is limited to an hour; dash is the only shell whose read has
#: no timeout.
_HELD = """ &
p=$!
trap 'kill "$p"; wait "$p"; exit 1' TERM
read -r -t 3600 w <&8
if [ $? = 2 ]; then
  timeout --foreground 3600 cat <&8 >/dev/null
  case $? in 0|124) ;; *) read -r w <&8 ;; esac
fi
{ kill "$p"; wait "$p"; }"""

#: Short reads wait only eight seconds after their output was read, because no later run looks for them if the
#: server has died. (`jobs` makes the shell notice which processes have ended.)
_SHORTLY_HELD = """ &
p=$!
trap 'kill "$p"; wait "$p"; exit 1' TERM
while :; do
  timeout --foreground 8 cat <&8 >/dev/null
  case $? in 0) break ;; 124|143) ;; *) read -r w <&8; break ;; esac
  jobs >/dev/null
  kill -0 "$p" || break
done
{ kill "$p"; wait "$p"; }"""

#: gives the server time to send the output
_BRIEF_PAUSE = """
sleep .1 || sleep 1"""

#: The text for the program arrives first, up to a line with a single dot. It is kept in a shell variable and
#: passed on by the shell's own printf, so it appears in no argument, environment variable or file.
FED = 'printf %s "$i"'
_FEED = """i=; while IFS= read -r l <&8 && [ "$l" != . ]; do i="$i$l
"; done
"""
#: `read` makes a system call for each byte. From this length on, a process for `head` costs less.
_LONG_FEED_BYTES = 2000
#: The file from which the program of an `upload` reads the text of `feed`; its standard input is the data.
FED_DESCRIPTOR = "/dev/fd/7"

#: The line that runs a local command, by direction and by whether the command is fed a text first.
_LOCAL_RUNS = {
    ("download", False): '$n "$@" </dev/null 3>&- 8<&-',
    ("download", True): f'{FED} 3>&- 8<&- | $n "$@" 3>&- 8<&-',
    ("upload", False): '$n "$@" <&8 >&2 3>&- 8<&-',
    ("upload", True): f'{FED} 3>&- 8<&- | $n "$@" 7<&0 <&8 >&2 3>&- 8<&-',
}
#: A command may open its pipe by name, as /dev/stdin or /dev/stdout. A sudo that logs input or output puts
#: pipes in between that only root may open; then cat relays the data through a pipe of the user's own.
_CAN_OPEN = {"download": "[ -w /dev/fd/3 ]", "upload": "[ -r /dev/fd/8 ]"}
_RELAYS = {
    "download": """{ trap : TERM PIPE; { COMMAND
} 4>&-; echo "rc=$r h=$h" >&4; } | { trap : TERM; cat >&3 4>&- 8<&- || echo relay >&4; }""",
    "upload": """{ trap : TERM; cat <&8 3>&- 4>&- 8<&- || echo relay >&4; } |
{ trap : TERM PIPE; exec 8<&0; { COMMAND
} 4>&-; echo "rc=$r h=$h" >&4; }""",
}
#: If the relay has failed, data is missing, so the command has not succeeded.
_RELAYED_STATUS = """r=255 h=none b=
for w in $o; do case $w in rc=*) r=${w#rc=} ;; h=*) h=${w#h=} ;; *) b=1 ;; esac; done
[ -z "$b" ] || [ "$r" != 0 ] || r=255"""
#: stands in the trailer of a local stream where others have their digest
NO_DIGEST = "none"
#: stands there instead if the command of a short upload has succeeded without reading all of its input
UNREAD = "unread"
#: A short upload may fit into the pipe, so its sender cannot tell whether the command has read it.
_CHECK_ALL_READ = f"""
if [ "$r$t" = 0 ] && {{ IFS= read -r w <&8 || [ -n "$w" ]; }}; then h={UNREAD}; fi"""
_LOCAL_TRAILER = r"""
[ -z "$t" ] || exit 1
printf '%s %-11s %3s %64s\n' "${0##*:}" "$a" "$r" "$h" >&3"""


def _preamble(*, short: bool) -> str:
    """Return the start of a wrapper script, which chooses the digest programs and sets the limits.

    With `short`, it prefers the programs that start fastest to those with the best throughput.
    """
    return _START + _CHOOSE + (_SHORT if short else _LONG) + _LIMITS


def _read_feed(length: int) -> str:
    """Return the lines that read the feed of a download, which has `length` bytes with its last line.

    An upload cannot use them, because `head` may read beyond the feed, into the data.
    """
    if length < _LONG_FEED_BYTES:
        return _FEED
    return f"i=$(exec head -c {length} <&8); i=${{i%.}}\n"


def _download_script(*, fed: bool, short: bool, held: bool = False, feed_bytes: int = 0) -> str:
    """Return the script that runs a command, digests its output on the way to us, and appends the trailer.

    With `fed`, it first reads a text from us, as the command's input. `short` chooses programs that start
    fast. With `held`, it waits after the trailer, so that the server does not drop output that is unread.

    Descriptor 3 is the real output, 4 collects the exit status, 5 leads to the digest, and 8 is the real
    input.
    """
    feed = ""
    run = '$n "$@" </dev/null'
    if fed:
        feed = _read_feed(feed_bytes)
        run = f'{FED} 3>&- 4>&- 5>&- 8<&- | $n "$@"'
    wait = ""
    if held:
        wait = _SHORTLY_HELD if short else _HELD
    return (
        _preamble(short=short)
        + f"exec 3>&1 8<&0\n{feed}"
        + _LIFELINE
        + "o=$( trap : TERM PIPE; { { trap : TERM PIPE; { trap : TERM PIPE; "
        + run
        + r""" 3>&- 4>&- 5>&- 8<&-; echo "rc=$?" >&4; } \
  | $c "$p" >&3 4>&- 8<&- || echo branch=$? >&4; } 5>&1 | $d 3>&- 4>&- 8<&-; } 4>&1 )"""
        + _END_LIFELINE
        + _TRAILER
        + wait
        + _END
    )


def _upload_script(*, fed: bool, short: bool, length: int | None = None) -> str:
    """Return the script that digests its input on the way to a command, and then writes the trailer.

    With `fed`, a text precedes the data, and the command gets it on descriptor 7. `short` chooses programs
    that start fast. With a `length`, the data ends after that many bytes instead of at the end of the input.

    Descriptor 3 is the real output, 4 collects the exit status, 5 leads to the digest, and 8 is the real
    input.
    """
    feed, before, after = "", "", ""
    copy = '$c "$p" <&8' if length is None else f'head -c {length} <&8 3>&- 4>&- 5>&- 8<&- | $c "$p"'
    if fed:
        feed = _FEED
        before = 'printf %s "$i" 3>&- 8<&- | { trap : TERM PIPE; exec 7<&0 </dev/null; '
        after = "; } "
    return (
        _preamble(short=short)
        + f"exec 3>&1 8<&0 </dev/null\n{feed}"
        + f"o=$( trap : TERM PIPE; {before}"
        + "{ { trap : TERM PIPE; { trap : TERM PIPE; "
        + copy
        + r""" 3>&- 4>&- 8<&- || echo branch=$? >&4; } \
  | { trap : TERM; $n "$@" >&2 3>&- 4>&- 5>&- 8<&-; echo "rc=$?" >&4; }; } 5>&1 \
  | $d 3>&- 4>&- 8<&-; } 4>&1 """
        + f"{after})"
        + _TRAILER
        + (_BRIEF_PAUSE if length is None else _SHORTLY_HELD)
        + _END
    )


def _relayed(command: str, direction: str) -> str:
    """Return lines that run a local `command`, which sets $r and $h, with cat between its pipe and ours."""
    relay = _RELAYS[direction].replace("COMMAND", command)
    return f"o=$( trap : TERM PIPE; {{ {relay}; }} 4>&1 )\n{_RELAYED_STATUS}"


def _relayed_if_needed(command: str, direction: str) -> str:
    """Return lines that run a local `command`, which sets $r and $h, with a pipe that it can open by name."""
    return f"if {_CAN_OPEN[direction]}; then\n{command}\nelse\n{_relayed(command, direction)}\nfi"


def download_argv(
    argv: Sequence[str],
    *,
    run: str,
    nonce: str,
    mark: str = STREAM_MARK,
    algorithm: str = "auto",
    memory_limit: int = 0,
    fed: bool = False,
    feed_bytes: int = 0,
    short: bool = False,
    held: bool = False,
) -> list[str]:
    """Wrap `argv` in a script that ends its output with a trailer: `nonce`, exit status and digest.

    The trailer proves that the output is complete. `mark` and the id of the `run` appear in the process list,
    where later runs look for orphans. `memory_limit` limits the address space in bytes; 0 is no limit.

    With `fed`, we first send a text, which becomes the command's standard input. A long text is read faster
    if `feed_bytes` says how many bytes we send. `short` starts faster, but costs more for each byte. With
    `held`, the process waits after the trailer until its input is closed, so that the server does not drop
    output that we have not read yet.
    """
    script = _download_script(fed=fed, short=short, held=held, feed_bytes=feed_bytes)
    kib = memory_limit // 1024
    return ["sh", "-c", script, f"{mark}:{run}:{nonce}", algorithm, str(kib), *argv]


def upload_argv(
    argv: Sequence[str],
    *,
    run: str,
    nonce: str,
    mark: str = STREAM_MARK,
    algorithm: str = "auto",
    fed: bool = False,
    short: bool = False,
    length: int | None = None,
) -> list[str]:
    """Wrap `argv` in a script that answers with a trailer: `nonce`, exit status and the digest of its input.

    The trailer proves that all data has arrived. It is alone on stdout; the command's output goes to stderr.
    `mark` and the id of the `run` appear in the process list, where later runs look for orphans.

    With `fed`, we send a text before the data, which the command reads from `FED_DESCRIPTOR`. `short` starts
    faster, but costs more for each byte. With a `length`, the command's input ends after that many bytes, and
    the process waits after the trailer until its own input is closed.
    """
    script = _upload_script(fed=fed, short=short, length=length)
    return ["sh", "-c", script, f"{mark}:{run}:{nonce}", algorithm, "0", *argv]


def local_argv(
    argv: Sequence[str],
    direction: Literal["download", "upload"],
    *,
    run: str,
    nonce: str,
    mark: str = READ_MARK,
    algorithm: str = Algorithm.SHA256,
    memory_limit: int = 0,
    fed: bool = False,
    feed_bytes: int = 0,
    short: bool = False,
) -> list[str]:
    """Wrap a command behind local pipes in a script that ends with a trailer: `nonce` and exit status.

    Local pipes lose nothing, so the trailer has no digest, and the process need not wait for its reader.
    `algorithm` names the digest that we compute ourselves. The other arguments are as in `download_argv`.
    The trailer of a `short` upload says whether its command has left input `UNREAD`. That of a `short`
    download waits for the output of the command's background processes.
    """
    command = f"{_LOCAL_RUNS[direction, fed]}\nr=$? h={NO_DIGEST}"
    if direction == "download":
        feed = _read_feed(feed_bytes)
        relay = _relayed if short else _relayed_if_needed
        command = _LIFELINE + relay(command, direction) + _END_LIFELINE
    else:
        feed = _FEED
        command += _CHECK_ALL_READ if short else ""
        command = _relayed_if_needed(command, direction)
    script = _START + _LIMITS + "exec 3>&1 8<&0\n" + (feed if fed else "") + command + _LOCAL_TRAILER + _END
    return ["sh", "-c", script, f"{mark}:{run}:{nonce}", algorithm, str(memory_limit // 1024), *argv]


def coprocess_argv(argv: Sequence[str], *, run: str, fed: bool) -> list[str]:
    """Wrap a command whose input and output pass through unchanged, without a digest or a trailer.

    With `fed`, we send a text before the input, which the command reads from `FED_DESCRIPTOR`. So that text
    appears in no argument, environment variable or file.
    """
    script = 'exec "$@"'
    if fed:
        script = f'exec 8<&0\n{_FEED}trap "exit 1" TERM PIPE\n{FED} 8<&- | "$@" 7<&0 <&8 8<&-'
    return ["sh", "-c", script, f"hasteward-coprocess:{run}", *argv]
