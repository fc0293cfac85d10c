"""The text output of `config init`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.common_text import dry_run, facts
from hasteward.cli.paint import Paint
from hasteward.cli.render.hints import indented_hint
from hasteward_hosts.first_config.hosts import takeover_hints

if TYPE_CHECKING:
    from hasteward_hosts.first_config.next_steps import RecoveryData
    from hasteward_hosts.first_config.request import FirstConfigData


def first_config(data: FirstConfigData, paint: Paint) -> Iterable[str]:
    """Yield the output of `config init`: what was written, and what the user has to do next."""
    if data.dry_run:
        yield from (f"# {data.file}", *data.text.splitlines(), "")
    else:
        yield f"{paint.good('Wrote')} {data.file}"
    if data.recovery is None:
        yield from _new_config_lines(data, paint)
    elif data.dry_run:
        yield from dry_run(data.plan, paint, token=True)
    else:
        yield from _recovery_lines(data.recovery, paint)


def _recovery_lines(data: RecoveryData, paint: Paint) -> Iterable[str]:
    """Yield the output for an adopted configuration: obstacles, what is missing, and the restore commands."""
    for cluster in data.clusters:
        if cluster.problem:
            head = paint.bad(f"{cluster.name} cannot be restored yet")
            yield f"{head} ({cluster.about}): {cluster.problem}"
            yield from indented_hint(cluster.hint)
        elif not cluster.restore:
            yield f"{cluster.name} {cluster.about}"
    if any(cluster.problem and cluster.restore for cluster in data.clusters):
        yield "Each server has to be installed and running before its restore."
    if data.lacks:
        yield paint.warn("Not in the backups; put these back yourself:")
        yield from indented_hint("\n".join(data.lacks))
    if restorable := [cluster for cluster in data.clusters if cluster.restore]:
        yield paint.bold("No data is back yet. Restore it, with the applications stopped:")
    for cluster in restorable:
        yield from (f"next: {command}" for command in (cluster.restore, *cluster.further_restores))
        yield from (f"  hint: {note}" for note in cluster.notes)
    if data.gone:
        yield "Only when all data is back, resume the backups:"
        yield "next: hasteward timer install"


def _new_config_lines(data: FirstConfigData, paint: Paint) -> Iterable[str]:
    """Yield the output for a new configuration: its clusters, their problems, and the next steps."""
    if not data.dry_run:
        rows = [(cluster.name, cluster.about) for cluster in data.clusters]
        rows += [(name, "a container") for name in data.containers]
        yield from facts(rows)
        yield f"Repository {'created' if data.created else 'found'} at {data.repository}"
    for cluster in data.clusters:
        if cluster.problem:
            yield f"{paint.bad(f'{cluster.name} cannot be backed up yet')}: {cluster.problem}"
            yield from indented_hint(cluster.hint)
            yield f"  hint: options go into [clusters.{cluster.name}], such as secret_file for --secret-file"
    yield from _log_lines(data, paint)
    if data.unlabelled:
        yield f"{paint.warn('Not backed up')}, in containers without a label: {', '.join(data.unlabelled)}"
    yield from indented_hint("\n".join(takeover_hints(data.hosts)))
    if data.dry_run:
        yield from dry_run(None, paint)
        return
    where = f" in {data.password_file}" if data.password_file else ""
    yield paint.bold(f"Keep the password{where} somewhere else too: without it, no backup can be read.")
    yield from _next_steps(data, paint)


def _log_lines(data: FirstConfigData, paint: Paint) -> Iterable[str]:
    """Yield whose logs are saved and what that costs, or what is missing for it."""
    unusable = {cluster.name for cluster in data.clusters if cluster.problem}
    for offer in data.logs:
        if not offer.problem:
            yield f"The logs of {offer.name} are saved every five minutes"
            yield from (f"  {option} is on: {cost}" for option, cost in offer.options)
            yield from indented_hint("\n".join(offer.notes))
        elif offer.name not in unusable:
            yield f"{paint.warn(f'The logs of {offer.name} are not saved')}: {offer.problem}"
            yield from indented_hint(offer.hint)
            yield "  hint: `hasteward doctor` then says how to add the job that saves them"


def _next_steps(data: FirstConfigData, paint: Paint) -> Iterable[str]:
    if data.append_only:
        yield f"{paint.warn('No job prunes')}: these credentials may not remove files."
        yield "  hint: prune every week with the administrator's credentials; that also extends object locks"
        if any(not offer.problem for offer in data.logs):
            yield "  hint: with saved logs, prune every day instead, because each run can add a snapshot"
    if data.status:
        yield "next: hasteward doctor"
    if data.containers or data.unlabelled:
        yield "next: hasteward get containers"
    if data.mail:
        yield "next: hasteward notify test"
    if data.hosts:
        yield "If nothing has to be restored here first, the command `timer install` starts the backups."
    else:
        yield "next: hasteward timer install"
