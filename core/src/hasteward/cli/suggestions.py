"""Give a suggested command what its run knows, so that it can be pasted."""

from __future__ import annotations

import os
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING

from hasteward.cli.flags import flags
from hasteward.cli.inherited_flags import inherited_flags
from hasteward.cli.render.hints import completed_lines
from hasteward.cli.render.plain_hints import read_command
from hasteward.cli.short_commands import (
    configured_clusters,
    naming_listed_table,
    naming_repository,
    naming_tables,
    with_absolute_paths,
    without_cluster,
)
from hasteward.config.resolve import Settings
from hasteward.domain.suggestion import (
    ShellCommand,
    Suggestion,
    Syntax,
    WholeSuggestion,
)

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


@dataclass(frozen=True)
class Suggester:
    """What a run knows. Called with a suggested command, it returns the one to show, wherever it is shown.

    `settings` lead to the run's cluster and repository. `inputs` are those of the typed command. A run that
    `lists_clusters` is about none of them in particular. One that `is_job` gets the flags of `inputs` too.
    """

    settings: Settings
    inputs: Inputs
    lists_clusters: bool = False
    is_job: bool = False

    @cached_property
    def _clusters(self) -> list[Inputs]:
        return configured_clusters(self.inputs)

    def __call__(self, command: str, *, about_repository: bool = False) -> str:
        """Return the command with the flags that it needs, in its shortest form that works in any directory.

        It never adds a secret, or ``--yes``: a pasted command has to show its plan and ask before it gives up
        data. A command that is `about_repository` as a whole names no cluster.
        """
        completed = complete_command(self.settings, command)
        if self.is_job:
            completed = complete_command(self.inputs.settings, completed)
        if not isinstance(completed, Suggestion):
            return completed
        completed = naming_repository(self.inputs.settings, completed)
        if about_repository:
            completed = without_cluster(self.settings, completed)
        if self.lists_clusters:
            completed = naming_listed_table(self.inputs, self._clusters, completed)
        else:
            completed = naming_tables(self.settings, completed)
        return with_absolute_paths(self.inputs.settings, completed)


def complete_command(settings: Settings, command: str) -> str:
    """Add the flags of a run that a command needs and does not have yet. Other text stays as it is."""
    value = read_command(command)
    if isinstance(value, ShellCommand):
        return _with_kubernetes_flags(settings, value)
    if isinstance(value, Suggestion) and not isinstance(value, WholeSuggestion):
        return value.with_flags(inherited_flags(settings, value))
    return value or command


def pasteable(settings: Settings, hint: str) -> list[str]:
    """Split a hint or a remedy of a JSON answer into lines for people.

    Each command gets a line of its own, with the flags that lead to the same cluster as `settings`.
    """
    return completed_lines(hint, lambda command: complete_command(settings, command))


def _with_kubernetes_flags(settings: Settings, command: ShellCommand) -> ShellCommand:
    """Add the run's ``--kubeconfig`` and ``--context`` to each call of kubectl, where its own arguments end.

    Without them, kubectl would act on another Kubernetes cluster.
    """
    added: list[str] = []
    for given in settings.all():
        name = given.setting.name
        is_present = any(word.partition("=")[0] == given.setting.flag for word in command.words)
        if name not in {"kubeconfig", "context"} or not given.value or is_present:
            continue
        if name == "kubeconfig" and given.value == os.environ.get("KUBECONFIG"):
            continue  # the only one of our variables that kubectl reads itself
        added += flags(given)
    words: list[str] = []
    is_in_kubectl = command.words[0] == "kubectl"
    for word in command.words:
        is_operator = isinstance(word, Syntax) and word.startswith(("|", "&", "<", ">", "#"))
        if is_in_kubectl and (is_operator or word == "--"):
            words += added
            is_in_kubectl = False
        elif word == "kubectl" and words and isinstance(words[-1], Syntax):
            is_in_kubectl = True
        words.append(word)
    return ShellCommand(*words, *(added if is_in_kubectl else ()))
