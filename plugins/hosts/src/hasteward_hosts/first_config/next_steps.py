"""What is left to do once a host's configuration is back: the restores, and what no backup holds."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from hasteward.adapters.location import command_for, local_path
from hasteward.app.output.document import Result
from hasteward.app.own_paths import paths_in_settings
from hasteward.cli.cluster_tables import named_clusters
from hasteward.cli.inputs import Inputs
from hasteward.config.file import TABLES, read
from hasteward.config.resolve import HIDDEN, Settings
from hasteward.config.setting import Kind
from hasteward.domain.errors import HastewardError
from hasteward.domain.recovery.survival import Fate
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.text import without_passwords
from hasteward.domain.units import some_of
from hasteward_hosts.first_config.file import sections
from hasteward_hosts.first_config.former_config import LastBackup
from hasteward_hosts.first_config.recovery import Recovery, key_in, words_of
from hasteward_hosts.first_config.restores import ClusterRestores
from hasteward_hosts.first_config.survivors import Look

if TYPE_CHECKING:
    from hasteward.ports.request import ClusterRequest


#: a cluster with several restores has the first of these fates that one of them has
_WORST_FIRST = (Fate.UNREAD, Fate.DOUBTFUL, Fate.EMPTY, Fate.SURVIVED)


@dataclass(frozen=True, slots=True)
class RecoveredCluster(Result):
    """A cluster of the other host. `restore` is the command for it; "" if it has survived, if its data was on
    a third machine, or is not in this repository. `problem` is what has to be fixed first. `furtherRestores`
    are the commands for other tables, directories or series. `notes` say what the commands do not put into
    place, or what a survivor may lack all the same. The commands bring back the data of the time `reaches`.

    `state` is survived, empty, doubtful or unread, for the `reason`; "" if there is nothing to compare. In
    the last two, a person has to choose between the restores and the command `backup`. With `isPartial`, the
    restores bring back only what is lost, and leave everything else as it is.
    """

    name: str
    about: str
    restore: str = ""
    problem: str = ""
    hint: str = ""
    further_restores: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    state: str = ""
    reason: str = ""
    reaches: datetime | None = None
    backup: str = ""
    is_partial: bool = False


@dataclass(frozen=True, slots=True)
class RecoveryData(Result):
    """The `host` whose configuration was taken. Unless it is `gone`, this machine holds a copy and has no
    jobs. `lacks` is what the backups do not hold, and this machine does not have. With `silent`, nobody is
    notified if a job fails.
    """

    host: str
    gone: bool
    clusters: tuple[RecoveredCluster, ...] = ()
    lacks: tuple[str, ...] = ()
    silent: bool = False


def next_steps(
    recovery: Recovery, file: Path, check: Callable[[ClusterRequest], tuple[str, str]]
) -> RecoveryData:
    """Return each cluster's restore command or obstacle, and what this machine still lacks.

    The written `file` is read as other commands will read it. `check` returns a cluster's problem and hint.
    """
    named = named_clusters(Inputs(Settings((), read(str(file), os.environ, recovery.known)), recovery.run))
    former = recovery.former
    clusters = [
        _recovered_cluster(recovery, name, former.backups.get(name), named.get(name), check)
        for name in sorted({*former.tables, *former.backups})
    ]
    problem = "no matching database server was found on this machine"
    for backup in former.unplaced:
        hint = (
            "install and start it, and run this again; or add a section"
            f' [clusters.{backup.cluster.name}] with namespace = "{backup.cluster.namespace}"'
        )
        clusters.append(RecoveredCluster(backup.cluster.name, backup.about, "", problem, hint))
    lacks = tuple(dict.fromkeys(_missing_here(recovery)))
    return RecoveryData(recovery.host, recovery.gone, tuple(clusters), lacks, recovery.is_silent)


def _recovered_cluster(
    recovery: Recovery,
    name: str,
    backup: LastBackup | None,
    inputs: Inputs | HastewardError | None,
    check: Callable[[ClusterRequest], tuple[str, str]],
) -> RecoveredCluster:
    """Return what one cluster needs on this machine, and what prevents that so far.

    `inputs` are the cluster's settings in the new file, the error in them, or None if its container is
    missing.
    """
    about = backup.about if backup else "in the configuration"
    # None marks a value that the backup has withheld
    if recovery.gone and recovery.former.tables.get(name, {}).get("via", "") is None:
        plain = [Suggestion("restore", cluster=name)]
        commands = Hint.of_lines(ClusterRestores(recovery, name, backup, None).unseen() if backup else plain)
        advice = Hint(f"write it into [clusters.{name}]; then, if its data is lost: ", commands)
        return RecoveredCluster(name, about, "", "its via may hold a secret, and was not saved", advice)
    is_here = recovery.is_here(name)
    if not is_here and not (backup and recovery.gone):
        return RecoveredCluster(name, "may be on another machine: restore it only if that is lost too")
    if backup is None:
        why = f"its newest backup is not by {recovery.host}, or in another repository"
        return RecoveredCluster(name, about, "", why, Suggestion("get backups", cluster=name))
    request = None
    problem, hint = "its container is not there", "start it, with its labels"
    if isinstance(inputs, HastewardError):
        problem, hint = inputs.message, inputs.hint
    elif inputs is not None:
        request = inputs.cluster()
        # directories need not exist before their restore
        is_directory = bool(recovery.run.engine(request).layout(request.options).selection)
        problem, hint = ("", "") if is_directory else check(request)
    cluster = _with_advice(recovery, RecoveredCluster(name, about), backup, request)
    # That a server on another machine does not answer from here is only a reason to be careful.
    return replace(cluster, problem=problem, hint=hint) if is_here and cluster.restore else cluster


def _with_advice(
    recovery: Recovery, cluster: RecoveredCluster, backup: LastBackup, request: ClusterRequest | None
) -> RecoveredCluster:
    """Look at the cluster's server, and add its fate and the restores of what has not survived."""
    advice = ClusterRestores(recovery, cluster.name, backup, request).advice()
    survivals = [look.survival for look in advice.looks]
    fate = min((survival.fate for survival in survivals), key=_WORST_FIRST.index)
    reasons = dict.fromkeys(survival.reason for survival in survivals if survival.fate is fate)
    cluster = replace(cluster, state=fate.value, reason="; ".join(reasons))
    if not advice.commands:
        return replace(cluster, notes=tuple(dict.fromkeys(_unproven(cluster.name, advice.looks))))
    return replace(
        cluster,
        restore=advice.commands[0],
        further_restores=tuple(advice.commands[1:]),
        notes=tuple(advice.notes),
        reaches=min(advice.reaches),
        backup="" if fate is Fate.EMPTY else Suggestion("backup", cluster=cluster.name),
        is_partial=not advice.replaces,
    )


def _unproven(name: str, looks: list[Look]) -> Iterator[str]:
    """Yield what the survivor `name` may lack nevertheless, which only its user can tell."""
    compare = Suggestion("diff", rows=True, cluster=name)
    for look in looks:
        if look.emptied:
            yield f"empty now, but with rows in the backup: {some_of(look.emptied)}"
        if look.unmeasured:
            yield Hint(f"the rows of {some_of(look.unmeasured)} were not counted: ", compare)
        if look.may_be_older:
            yield Hint("if it was put back from an older disk image, it may lack saved rows: ", compare)


def _missing_here(recovery: Recovery) -> Iterator[str]:
    """Yield a line for each secret, repository, program or file that is configured but missing here."""
    for where, values in sections(recovery.document):
        for key, value in values.items():
            setting = key_in(key, where)
            if value is None or (key == "backups_path" and HIDDEN in value):
                yield f"{setting} may hold a secret, and was not saved"
            elif key == "backups_path":
                yield from _missing_repository(recovery, value, where)
            elif value and key in recovery.known and recovery.known[key].kind is Kind.COMMAND:
                program = words_of(value)[0]
                if not shutil.which(program):
                    yield f"{program} is not here ({setting})"
                    if setting == "pre_hook":
                        yield (
                            "a missing pre_hook blocks restores too: comment it out until the program is back"
                        )
            elif key not in TABLES:
                paths = paths_in_settings([(key, value)])
                missing = (path for path in paths if not os.path.lexists(Path(path).expanduser()))
                yield from (f"{path} is not here ({setting})" for path in missing)


def _missing_repository(recovery: Recovery, location: str, heading: str) -> Iterator[str]:
    """Yield a warning line if `location` is a local path without a repository.

    `heading` is where the configuration names it, such as ``[repositories.usb]``, or "" for the top.
    """
    if location in recovery.document.get("repositories", ()):
        return  # the name of a table, not a path
    folder = local_path(location)
    if folder and not os.path.lexists(folder.expanduser() / "config"):
        _kind, _, table = heading.strip('[]"').partition(".")
        create = command_for(table.strip('"') or location, (), "init")
        # With the chunker of the repository that is left, copies between the two share their data.
        left = recovery.repository or recovery.source.location
        if without_passwords(left) == left:
            create = create.with_flags(from_=left)
        yield Hint(f"the repository {location} is not here; mount it, or if it is lost: ", create)
