"""Infer what the user has not typed, and explain what a command has not found."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import hookimpl

if TYPE_CHECKING:
    from hasteward.cli.command import Answer
    from hasteward.cli.typed_command import TypedCommand
    from hasteward.domain.errors import InvalidInput


@hookimpl
def complete_settings(command: TypedCommand) -> None:
    """Fill in the cluster, namespace, repository and options that the user has not typed."""
    from hasteward_commands.inference.settings import complete

    complete(command)


@hookimpl
def explain_error(command: TypedCommand, error: InvalidInput) -> None:
    """Name the clusters, repositories or backups that do exist."""
    from hasteward_commands.inference.explanations import explain

    explain(command, error)


@hookimpl
def explain_empty(command: TypedCommand, answer: Answer) -> Answer:
    """Add hints on similar backups to an empty listing."""
    from hasteward_commands.inference.similar_backups import with_similar_backups

    return with_similar_backups(command, answer)
