"""The text output of `config init`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.common_text import dry_run, facts
from hasteward.cli.paint import Paint
from hasteward.cli.render.hints import indented_hint
from hasteward.domain.moment import format_moment
from hasteward.domain.recovery.survival import Fate
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward_hosts.first_config.hosts import takeover_hints
from hasteward_hosts.first_config.notifications import HOW_TO_NOTIFY

if TYPE_CHECKING:
    from hasteward_hosts.first_config.log_job import LogOffer
    from hasteward_hosts.first_config.next_steps import RecoveredCluster, RecoveryData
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
        yield from _recovery_lines(data.recovery, paint, mail=data.mail)


def mail_set(data: FirstConfigData, paint: Paint) -> Iterable[str]:
    """Yield the output of `config init --mail-to` for a file that was there already."""
    if data.dry_run:
        yield f"Would set notify in {data.file}"
        yield from dry_run(None, paint)
    else:
        yield f"{paint.good('Set notify')} in {data.file}"
        yield _next(Suggestion("notify test"))


def logs_set(data: FirstConfigData, paint: Paint) -> Iterable[str]:
    """Yield the output of `config init --save-logs`."""
    (offer,) = data.logs
    change = f"[jobs.{data.log_job}] in {data.file} saves the logs of {offer.name}"
    yield f"Would change the file, so that {change}" if data.dry_run else f"{paint.good('Now')} {change}"
    yield from _offer_lines(offer)
    if data.dry_run:
        yield from dry_run(None, paint)
    else:
        yield _next(Suggestion("run", arguments=[data.log_job]))
        yield _next(Suggestion("timer install"))


def _offer_lines(offer: LogOffer) -> Iterable[str]:
    yield from (f"  {option} is on: {cost}" for option, cost in offer.options)
    yield from indented_hint(Hint.of_lines(offer.notes))


def _next(command: str) -> str:
    return Hint("next: ", command)


def _recovery_lines(data: RecoveryData, paint: Paint, *, mail: bool) -> Iterable[str]:
    """Yield the output for an adopted configuration: what is missing, and what each cluster needs."""
    if data.lacks:
        yield paint.warn("Not in the backups; put these back yourself:")
        yield from indented_hint(Hint.of_lines(data.lacks))
    for cluster in sorted(data.clusters, key=lambda cluster: bool(cluster.restore)):
        yield from _cluster_lines(cluster, paint)
    if any(cluster.state == Fate.UNREAD and cluster.restore for cluster in data.clusters):
        yield "To look again, once every server answers:"
        yield _next(Suggestion("config init", from_host=data.host, original_is_gone=data.gone))
    has_survivor = any(cluster.state == Fate.SURVIVED for cluster in data.clusters)
    if not data.gone:
        if has_survivor:
            yield f"This configuration has no jobs. If this machine is {data.host} itself, bring them back:"
            yield _next(Suggestion("config init", from_host=data.host, original_is_gone=True))
        return
    if has_survivor and not any(cluster.restore or cluster.problem for cluster in data.clusters):
        yield paint.bold("Only the configuration was lost, and it is back. Resume the backups:")
    else:
        yield "Only when all data is back, resume the backups:"
    yield _next(Suggestion("timer install"))
    if mail:
        yield _next(Suggestion("notify test"))
    elif data.silent:
        yield paint.warn("Nobody is notified if a backup fails.")
        yield from indented_hint(HOW_TO_NOTIFY)


def _cluster_lines(cluster: RecoveredCluster, paint: Paint) -> Iterable[str]:
    """Yield what has become of a cluster, and its commands with what each of them gives up."""
    name = cluster.name
    if cluster.problem:
        yield f"{paint.bad(f'{name} cannot be restored yet')} ({cluster.about}): {cluster.problem}"
        yield from indented_hint(cluster.hint)
    elif cluster.state == Fate.SURVIVED:
        yield f"{paint.good(f'{name} has survived')}, and needs no restore."
        yield from indented_hint(Hint.of_lines(cluster.notes))
    elif not cluster.restore:
        yield f"{name} {cluster.about}"
    if not (cluster.restore and cluster.reaches):
        return
    saved = f"the data of {format_moment(cluster.reaches)}"
    if cluster.state == Fate.EMPTY:
        yield f"{paint.bold(f'{name} needs its restore')}. With the applications stopped, bring back {saved}:"
    else:
        if cluster.state == Fate.UNREAD:
            why = "" if cluster.problem else f" ({cluster.reason})"
            head = paint.warn(f"{name} may have survived")
            yield f"{head}{why}. Choose now, or look again as shown below."
        else:
            yield f"{paint.warn(f'{name} needs your choice')}: {cluster.reason}."
        if cluster.is_partial:
            yield f"Either bring that back, with at least {saved}. Everything else stays as it is:"
        else:
            yield f"Either go back to {saved}, and give up all later changes to what the restore replaces:"
    yield from map(_next, (cluster.restore, *cluster.further_restores))
    yield from (Hint("  hint: ", note) for note in cluster.notes)
    if cluster.backup:
        yield "Or keep it as it is, and give up what only the backups have, once they expire:"
        yield _next(cluster.backup)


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
    if unsaved := ", ".join(data.unsaved_directories):
        yield f"{paint.warn('Not backed up')}: the servers' configuration in {unsaved}"
        yield "  hint: to back it up, uncomment its section in the configuration file"
    if data.unlabelled:
        yield f"{paint.warn('Not backed up')}, in containers without a label: {', '.join(data.unlabelled)}"
    yield from indented_hint(Hint.of_lines(takeover_hints(data.hosts)))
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
            yield from _offer_lines(offer)
        elif offer.name not in unusable:
            yield f"{paint.warn(f'The logs of {offer.name} are not saved')}: {offer.problem}"
            if offer.archive:
                yield f"  Only {offer.archive} has the writes since the nightly backup."
            else:
                yield "  The backups can lack up to a day of writes, as they are made once a night."
            yield from indented_hint(offer.hint)
            yield from indented_hint(
                Hint("once they can be saved: ", Suggestion("config init", save_logs=offer.name))
            )


def _next_steps(data: FirstConfigData, paint: Paint) -> Iterable[str]:
    if data.append_only:
        yield f"{paint.warn('No job prunes')}: these credentials may not remove files."
        yield "  hint: prune every week with the administrator's credentials; that also extends object locks"
        if any(not offer.problem for offer in data.logs):
            yield "  hint: with saved logs, prune every day instead, because each run can add a snapshot"
    if data.status:
        yield _next(Suggestion("doctor"))
    if data.containers or data.unlabelled:
        yield _next(Suggestion("get containers"))
    if data.mail:
        yield _next(Suggestion("notify test"))
    if data.hosts:
        yield "If nothing has to be restored here first, the command `timer install` starts the backups."
    else:
        yield _next(Suggestion("timer install"))
