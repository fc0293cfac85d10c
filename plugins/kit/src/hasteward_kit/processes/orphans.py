"""End the streams that a dead run has left in a pod or on a host.

A client that disconnects does not end its process in the pod. The stream's wrapper notices the disconnect and
ends the process, unless the kubelet or the container runtime died in between: then the process waits forever.

The caller holds the cluster's Lease, so every stream of another run in the pod belongs to a dead run. On a
host, the processes of all users and clusters are visible, so a stream counts only if it carries the mark of
the lock that the caller holds. Backups share a host; their marks begin with the mark of the host's exclusive
lock.
"""

from __future__ import annotations

from hasteward.domain.events import Warned
from hasteward.ports.context import EngineContext
from hasteward.ports.host import Place
from hasteward_kit.processes.questions import capture
from hasteward_kit.processes.streaming import is_scratch, stream_mark

# $0 of our wrappers is "<mark>:<run>:<nonce>". Field 5 of /proc/PID/stat is the process group, which is the
# exec's own. POSIX sh and /proc only: not every image has ps and pkill. A process in another PID namespace is
# visible only from a host; it is a stream in some container and not ours.
# shellcheck disable=SC2013,SC2086  # paths in /proc have no spaces, and the fields of stat are to be split
_KILL_OTHER_STREAMS = r"""trap 'exit 143' TERM
n=$(exec readlink /proc/self/ns/pid 2>/dev/null)
for f in $(exec grep -ls "$1[-:]" /proc/[0-9]*/cmdline); do
  m=$(trap : TERM PIPE; tr '\0' '\n' <"$f" 2>/dev/null | grep "^$1[-:]" | head -n 1)
  case $m in ''|*":$2:"*) continue ;; esac
  [ "$(exec readlink "${f%/*}/ns/pid" 2>/dev/null)" = "$n" ] || continue
  s=$(exec cat "${f%/*}/stat" 2>/dev/null) || continue
  set -- "$1" "$2" ${s##*)}
  g=$5
  # TERM first: children are then reaped by their parents, not by a database server that is process 1
  kill -TERM "-$g" 2>/dev/null && echo "$m"
  # the wrapper takes up to five seconds, and leaves process 1 a sleep that must end by itself
  for w in 1 2 3 4 5 6 7; do kill -0 "-$g" 2>/dev/null && sleep 1; done
  kill -KILL "-$g" 2>/dev/null
  set -- "$1" "$2"
done
exit 0
"""


def end_orphans(context: EngineContext, pod: Place) -> list[str]:
    """Kill the streams that dead runs have left in `pod`, and return the ids of those runs.

    The caller's lock proves that those runs are dead, so nothing is killed if the run holds no lock. A
    scratch folder is this run's own, and has no streams of others.
    """
    if is_scratch(pod) or context.is_unlocked:
        return []
    mark = stream_mark(pod, context.host, context.via)
    answer = capture(context, pod, ["sh", "-c", _KILL_OTHER_STREAMS, "sh", mark, context.run.id])
    # Each line of the output is "MARK:RUN:NONCE".
    runs = sorted({line.split(":")[1] for line in answer.stdout.decode().splitlines() if ":" in line})
    for run in runs:
        context.reporter.emit(Warned("orphan.ended", f"ended a stream that the dead run {run} left in {pod}"))
    return runs
