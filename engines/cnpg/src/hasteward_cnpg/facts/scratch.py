"""Layout and settings of a scratch server for a capture. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from hasteward import ClusterRef, Manifest, Plan, Reversal, Step, rounded_size
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.objects import mapping
from hasteward_cnpg.resources import SUPERUSER

#: the pod's empty directory and its layout
ROOM: Final = "/scratch"
DATA: Final = f"{ROOM}/pgdata"
RUN: Final = f"{ROOM}/run"
SPACES: Final = f"{ROOM}/tablespaces"
#: space beside the files: WAL of the recovery, temporary files, file system overhead
_SPARE_BYTES: Final = 1024 * 1024 * 1024
#: the first major version that has io_method
_IO_METHOD_SINCE: Final = 18
#: The copy connects to nothing, accepts no remote connection and runs no external program, whatever the
#: member's configuration says. Options on the command line override those in files.
ISOLATED: Final = (
    ("listen_addresses", ""),
    ("unix_socket_directories", RUN),
    ("unix_socket_permissions", "0700"),
    ("port", "5432"),
    ("hba_file", f"{RUN}/hba.conf"),
    ("ident_file", f"{RUN}/ident.conf"),
    ("external_pid_file", ""),
    ("ssl", "off"),
    ("logging_collector", "off"),
    ("log_destination", "stderr"),
    ("archive_mode", "off"),
    ("archive_command", ""),
    ("archive_cleanup_command", ""),
    ("recovery_end_command", ""),
    ("restore_command", "false"),
    ("primary_conninfo", ""),
    ("primary_slot_name", ""),
    ("synchronous_standby_names", ""),
    ("max_wal_senders", "0"),
    ("max_logical_replication_workers", "0"),
    ("max_worker_processes", "0"),
    ("autovacuum", "off"),
    ("hot_standby", "off"),
    ("recovery_target", ""),
    ("recovery_target_lsn", ""),
    ("recovery_target_name", ""),
    ("recovery_target_time", ""),
    ("recovery_target_xid", ""),
    ("recovery_target_action", "promote"),
    ("shared_buffers", "128MB"),
    ("huge_pages", "off"),
    ("dynamic_shared_memory_type", "mmap"),
    ("fsync", "off"),
    ("restart_after_crash", "off"),
)

#: starts the server on $d with the options $o and its log in $r, and waits until it has recovered
START_SERVER: Final = r"""
why() { grep -E 'FATAL|PANIC' "$r/log" | tail -n 5 >&2; exit 1; }
pg_ctl -D "$d" -l "$r/log" -w -t "$s" -o "$o" start || why
# pg_ctl also accepts a server that is still in recovery; each dot below counts as progress
until [ "$(sed -n '8{s/ *$//;p;}' "$d/postmaster.pid" 2>/dev/null)" = ready ]; do
  p=$(sed -n 1p "$d/postmaster.pid" 2>/dev/null) || why
  if grep -q '^State:.Z' "/proc/$p/status" 2>/dev/null || [ ! -e "/proc/$p" ]; then why; fi
  printf .; sleep 0.2 2>/dev/null || sleep 1
done
"""


@dataclass(frozen=True, slots=True)
class Captured:
    """What the manifest of a capture says about the captured files.

    `timeline` and `end` are where the WAL ends, None if unknown. `follows` is set if the server was a
    standby: its WAL must be replayed as a standby's, on the timeline that it had reached, which its control
    file may not know yet.
    """

    member: str
    image: str
    major: int
    size: int
    follows: bool
    timeline: int | None
    end: Lsn | None
    tablespaces: Mapping[str, str]


def parse_capture(manifest: Manifest) -> Captured:
    """Parse the catalog that `hasteward_cnpg.capture` wrote into the manifest of a member's captured files.

    Raises ValueError if the catalog is invalid.
    """
    catalog = manifest.catalog
    control = mapping(catalog.get("control"))
    end = mapping(catalog.get("end"))
    state = str(control.get("state") or "")
    return Captured(
        member=manifest.member,
        image=str(catalog.get("image") or ""),
        major=int(str(catalog.get("major") or "0").partition(".")[0]),
        size=max(manifest.size, int(catalog.get("bytes") or 0)),
        follows="recovery" in state and state != "in crash recovery",
        timeline=int(end["timeline"]) if end else None,
        end=Lsn.parse(str(end["lsn"])) if end else None,
        tablespaces={str(oid): str(path) for oid, path in mapping(catalog.get("tablespaces")).items()},
    )


def space_for(capture: Captured) -> int:
    """Return the size in bytes of the scratch volume for a capture.

    The margin is for the WAL of the recovery, temporary files and file system overhead.
    """
    return capture.size + capture.size // 4 + _SPARE_BYTES


def settings(capture: Captured) -> list[str]:
    """Return the ``name=value`` settings with which an isolated scratch server recovers a capture."""
    options: list[tuple[str, str]] = list(ISOLATED)
    if capture.timeline is not None:
        options.append(("recovery_target_timeline", str(capture.timeline)))
    if capture.major >= _IO_METHOD_SINCE:
        options.append(("io_method", "sync"))  # a pod's kernel may refuse io_uring
    return [f"{name}={value}" for name, value in options]


def original_location(location: str, tablespaces: Mapping[str, str]) -> str:
    """Translate a tablespace's `location` on the scratch server back to its location on the member.

    `tablespaces` maps OIDs to the original locations. An unknown location is returned unchanged.
    """
    return tablespaces.get(location.removeprefix(f"{SPACES}/"), location)


def extract_plan(cluster: ClusterRef, capture: Captured, snapshot: str, image: str, pod: str) -> Plan:
    """Return the plan for turning the captured files of a member into a dump, in a scratch pod."""
    volume_size = rounded_size(space_for(capture))
    end = f"to {capture.end} on timeline {capture.timeline}" if capture.end else "to the end of its WAL"
    return Plan(
        title=f"make a dump of the files of {capture.member} in snapshot {snapshot[:8]}",
        steps=(
            Step(
                f"create pod {pod} in {cluster.namespace} from {image}, with a volume of {volume_size}",
                Reversal.REVERSIBLE,
            ),
            Step(f"unpack the files there and let PostgreSQL recover {end}, without network access"),
            Step(f"dump it as {SUPERUSER} and save the verified dump beside the capture"),
            Step("delete the pod"),
        ),
        notes=("no member of the cluster is touched",),
    )


def recovery_shortfall(position: Any, capture: Captured) -> str:
    """Return a message if the scratch server's `position` is short of the end of the captured WAL, else
    "".
    """
    reached = Lsn.parse(str(position))
    if capture.end is None or reached >= capture.end:
        return ""
    return f"it recovered only to {reached}, but the WAL of {capture.member} ended at {capture.end}"
