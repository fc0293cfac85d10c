"""``hasteward get weights``: what the newest snapshots weigh."""

from collections.abc import Iterable
from dataclasses import dataclass

import hasteward as hw

LAST = hw.OptionSpec("last", "Only the newest N.", hw.Kind.INTEGER, metavar="N")


@dataclass(frozen=True)
class Weight(hw.Result):
    """The bytes of `snapshot_count` snapshots."""

    snapshot_count: int
    size: int


@dataclass(frozen=True)
class Weigh:
    """Add up the newest snapshots: `last` of them, or all."""

    repository: hw.RepositoryRequest
    last: int | None
    command = "get weights"

    def perform(self, run: hw.Execution) -> Weight:
        """Read the list of snapshots."""
        found = run.repository(self.repository).snapshots()
        newest = sorted(found, key=lambda snapshot: snapshot.time, reverse=True)[: self.last]
        return Weight(len(newest), sum(snapshot.size or 0 for snapshot in newest))


def _text(data: Weight, paint: hw.Paint) -> Iterable[str]:
    yield f"{paint.bold(str(data.size))} bytes in {data.snapshot_count} snapshots"


COMMAND = hw.Command(
    lambda inputs: hw.Work(Weigh(inputs.repository(), inputs.settings.integer("last")), _text),
    "A snapshot weighs what a restore of it would write, not what it takes in the repository.",
    options=(LAST,),
    settings=hw.REPOSITORY,
    data=Weight,
    metrics=lambda data: hw.gauge("weight_bytes", "Size of the snapshots.", [({}, data.size)]),
    examples=("hasteward get weights --backups-path /backups --last 3",),
    job=True,
)


@hw.hookimpl
def commands() -> tuple[hw.CommandSpec, ...]:
    """The command, in the group ``get``."""
    return (hw.CommandSpec("get weights", "Say what snapshots weigh.", f"{__name__}:COMMAND"),)
