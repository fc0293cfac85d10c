"""Text output that several commands share."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import zip_longest
from typing import TYPE_CHECKING

from hasteward.cli.paint import Paint, padded, width
from hasteward.domain.plan import Reversal
from hasteward.domain.suggestion import Flags, Hint

if TYPE_CHECKING:
    from hasteward.app.output.results import ClusterData, LackData, PlanData


def plan(data: PlanData, paint: Paint) -> list[str]:
    """Format a plan: its numbered steps, what they replace, and the notes."""
    lines = [paint.bold(f"Plan: {data.title}")]
    for number, step in enumerate(data.steps, 1):
        mark = "" if step.reversal == Reversal.READ_ONLY else paint.dim(f"  ({step.reversal})")
        lines.append(f"  {number}. {step.text}{mark}")
    lines += [f"  {paint.warn(data.verb + ':')} {text}" for text in data.gives_up]
    lines += lacks(data.lacks, f"  {paint.warn('lacks:')} ")
    lines += [Hint("  note: ", text) for text in data.notes]
    return lines


def lacks(items: Sequence[LackData], label: str) -> Iterator[str]:
    """Yield a line with `label` for each lack, and each remedy after the last lack that has it."""
    for lack, following in zip_longest(items, items[1:]):
        yield label + lack.text
        if following and following.remedy == lack.remedy:
            continue
        if isinstance(lack.remedy, Hint):
            yield from (Hint("    ", line) for line in lack.remedy.splitlines())
        else:  # SQL is not indented, because that would change its multi-line string literals.
            yield from lack.remedy.splitlines()


def dry_run(data: PlanData | None, paint: Paint, *, token: bool = False) -> Iterable[str]:
    """Yield the plan of a dry run, for a result's text. Set `token` if the command accepts ``--confirm``."""
    if data is not None:
        yield from plan(data, paint)
        if data.gives_up:
            exact = f", or --confirm {data.token} for this plan only" if token else ""
            yield f"The real run needs --yes{exact}."
    yield "Dry run: nothing was changed."


def flags(cluster: ClusterData) -> str:
    """Return the flags that select the cluster in a command."""
    return Flags(engine=cluster.engine, cluster=cluster.name, namespace=cluster.namespace)


def facts(pairs: Iterable[tuple[str, str]]) -> list[str]:
    """Format names and values as aligned lines. Names without a value are left out."""
    pairs = list(pairs)
    widest = max((width(name) for name, _ in pairs), default=0)
    return [f"  {padded(name, widest)}  {value}" for name, value in pairs if value]
