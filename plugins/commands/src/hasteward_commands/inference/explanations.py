"""Reword the error of a command that lacks a cluster, a repository or a backup: say what there is."""

from __future__ import annotations

import difflib

from hasteward.cli.cluster_tables import cluster_tables
from hasteward.cli.inputs import Inputs
from hasteward.cli.policy_repository import may_be_in_kubernetes
from hasteward.cli.suggestions import complete_command
from hasteward.cli.typed_command import TypedCommand
from hasteward.config.tables import tables
from hasteward.domain.errors import InvalidInput, NotInRepository, SettingMissing
from hasteward.domain.suggestion import Flags, Hint, Placeholder, Suggestion
from hasteward.domain.units import some_of
from hasteward_commands.inference.discovery import namespaces_of
from hasteward_commands.inference.repositories import declared_repositories
from hasteward_commands.inference.similar_backups import describe_similar_backups, suggest_via
from hasteward_kit.scratch.pod import USUAL_NAMESPACE

_NO_BACKUP = {"snapshot.none", "snapshot.other", "snapshot.unknown", "snapshot.invalid"}
_NOT_SET = {"setting.missing", "kubeconfig.missing", "config.no_jobs", "repository.no_password"}


def explain(typed: TypedCommand, error: InvalidInput) -> None:
    """Rewrite the message and hint of an error about a missing backup or setting, to say what does exist.

    The error's code stays the same, because scripts rely on it.
    """
    if error.code in _NO_BACKUP:
        others, hint = describe_similar_backups(typed)
        if others:
            subject = "it" if isinstance(error, NotInRepository) else "the repository"
            error.message += f"; {subject} {others}"
        error.hint = hint or error.hint
    elif error.code in _NOT_SET:
        _explain_missing_setting(typed, error)


def _explain_missing_setting(typed: TypedCommand, error: InvalidInput) -> None:
    """Rewrite an error about a missing cluster, kubeconfig or repository, to name the user's choices."""
    session = typed.session
    verb = typed.asked.verb
    session.warn_of_unread_file()
    names = list(tables(session.settings.file, "repositories"))
    if typed.needs_cluster and _lacks_cluster(typed, error):
        error.message, error.hint = _explain_missing_cluster(typed)
    elif error.code == "kubeconfig.missing" and "programs" in session.settings:
        error.hint += "; with --programs DIR the scratch server runs on this machine"
    elif error.code == "kubeconfig.missing" and "local" in session.settings:
        error.hint += Hint("; for the jobs of this machine: ", Suggestion("serve", local=True))
    elif _missing_setting(error) == "scratch_namespace" and "scratch_namespace" in session.settings:
        error.add_hint(typed.suggest({"scratch_namespace": USUAL_NAMESPACE}))
    elif names and _missing_setting(error) == "backups_path" and verb.opens_repository(session.settings):
        error.message = f"--backups-path is required: {_there_are(names)}"
        error.hint = typed.suggest({"backups_path": names[0], **_safety_flags(typed)})
    elif isinstance(error, SettingMissing) and may_be_in_kubernetes(session):
        _explain_in_kubernetes(typed, error)


def _missing_setting(error: InvalidInput) -> str:
    """Return the name of the setting that the error asks for, or "" if it names none."""
    return error.setting if isinstance(error, SettingMissing) else ""


def _there_are(names: list[str]) -> str:
    return f"there {'are' if len(names) > 1 else 'is'} {some_of(names)}"


def _safety_flags(typed: TypedCommand) -> dict[str, bool]:
    """Return ``--dry-run`` for a command that changes data, because the suggested target is a guess."""
    return {"dry_run": True} if typed.changes_data else {}


def _explain_in_kubernetes(typed: TypedCommand, error: SettingMissing) -> None:
    """Rewrite an error about a missing setting with what Kubernetes knows, and suggest commands.

    If the cluster was not located, the error names the namespaces that have it. If ``--backups-path`` is
    missing, it says why the cluster's backup policy gave none, and names the repositories that exist.
    """
    session = typed.session
    name = session.settings.text("cluster")
    dry_run = _safety_flags(typed)
    if error.setting in {"engine", "namespace"}:
        namespaces = namespaces_of(session) if typed.omits("namespace") else []
        if namespaces and session.namespace not in namespaces:
            error.message = f"--namespace is required: there is a cluster {name} in {some_of(namespaces)}"
            commands = [typed.suggest({"namespace": namespace, **dry_run}) for namespace in namespaces[:3]]
            error.hint = Hint.of_lines(commands)
    elif error.setting == "backups_path" and typed.omits("backups_path"):
        locations = declared_repositories(session)
        if typed.policy_error is not None:
            error.message = typed.policy_error.message
        elif locations and not error.says_why:
            error.message = f"--backups-path is required, because no policy names a repository for {name}"
        else:
            return
        if locations:
            command = typed.suggest({"backups_path": locations[0], **dry_run})
            error.hint = Hint(f"give --backups-path, out of {some_of(locations)}\n", command)


def no_cluster(inputs: Inputs, name: str = "") -> tuple[str, str]:
    """Return the error message and hint for a cluster that is not configured, where there is no Kubernetes.

    `name` is "" if the user named no cluster.
    """
    file = inputs.settings.file
    message = f"no cluster {name!r} is configured" if name else "no cluster is configured"
    if names := list(cluster_tables(file, inputs.execution)):
        return f"{message}; {_there_are(names)}", ""
    if file.unread:
        return "the configured clusters cannot be read", ""
    if file.path:
        return message, f"write a table [clusters.NAME] into {file.path}"
    has_repository = "backups_path" in inputs.settings and inputs.settings.text("backups_path")
    command = Suggestion(
        "config init", Flags(dry_run=True) if has_repository else Flags(backups_path=Placeholder("PATH"))
    )
    return message, Hint("to set this machine up, or to bring back a lost one: ", command)


def _lacks_cluster(typed: TypedCommand, error: InvalidInput) -> bool:
    """Return whether an error about a missing flag or kubeconfig really means "no cluster was selected".

    That is so on a machine without Kubernetes, unless ``--via`` is given. With Kubernetes it is so only if
    clusters are configured, and the user has named neither a cluster nor an engine.
    """
    session = typed.session
    settings = session.settings
    if error.code == "kubeconfig.missing":
        return session.without_kubernetes
    if _missing_setting(error) not in {"engine", "namespace", "cluster"} or session.via is not None:
        return False
    if settings.text("cluster") or settings.resolved("engine").origin.is_particular:
        return session.without_kubernetes
    return session.without_kubernetes or bool(cluster_tables(settings.file, session.execution))


def _explain_missing_cluster(typed: TypedCommand) -> tuple[str, str]:
    """Return the error message and hint for a command whose cluster is missing, unknown or has no location.

    The cases, in order: the cluster's configuration table lacks `via`; an engine is given without ``--via``;
    clusters are configured, but none is selected; no cluster is configured.
    """
    session = typed.session
    settings = session.settings
    name = settings.text("cluster")
    clusters = cluster_tables(settings.file, session.execution)
    if table := settings.resolved("cluster").table:
        return f"{clusters[table].origin} does not say where it runs", 'for this host, write: via = ""'
    if settings.text("engine") and (settings.resolved("engine").origin.is_particular or not clusters):
        ways = "'' is this host; others are 'docker exec -i NAME' and 'ssh HOST'"
        if not name:
            return "--cluster and --via are required", f"--cluster names its backups, and --via {ways}"
        return f"--via is required: where does {name} run?", f"{ways}\n{suggest_via(typed)}"
    message, hint = no_cluster(session, name)
    if clusters:
        if not name:
            message = f"--cluster is required; configured: {some_of(list(clusters))}"
        elif name in clusters:
            message = f"other settings contradict {clusters[name].origin}"
        return message, _suggest_clusters(
            typed, difflib.get_close_matches(name, clusters, n=1) or list(clusters)
        )
    if typed.asked.given.get("namespace"):
        hint += "\nif --namespace is one of Kubernetes, give --kubeconfig or set KUBECONFIG"
    others, command = (
        describe_similar_backups(typed, unknown_cluster=True) if "snapshot" in settings else ("", "")
    )
    if others:
        message = f"{message}; the repository {others}"
    return message, command or hint.strip()


def _suggest_clusters(typed: TypedCommand, names: list[str]) -> str:
    """Return a hint that repeats the typed command for each of the first three clusters in `names`.

    If there are several, it also suggests the configured jobs that run the same command.
    """
    flags = {"namespace": None, "backups_path": typed.asked.given.get("backups_path")}
    lines = [typed.suggest(flags | {"cluster": name}) for name in names[:3]]
    settings = typed.session.settings
    jobs = [
        name
        for name, job in tables(settings.file, "jobs").items()
        if job.text("command", name) == typed.asked.command and job.values.get("method") != "logs"
    ]
    if jobs and len(names) > 1:
        lines += [
            "or all of them, with the settings of their jobs",
            complete_command(settings, Suggestion("run", arguments=jobs)),
        ]
    return Hint.of_lines(lines)
