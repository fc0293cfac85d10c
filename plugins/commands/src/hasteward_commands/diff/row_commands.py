"""The commands that ``diff --rows`` suggests."""

from __future__ import annotations

import re
from dataclasses import replace

from hasteward.app.output_file import STDOUT, compressed
from hasteward.domain.quoting import shell_word
from hasteward_commands.diff.pipeline.parameters import CompareParameters
from hasteward_commands.diff.port import RowComparison
from hasteward_commands.diff.row_results import RowCommandsData


def next_commands(
    comparison: RowComparison, *, database: str, asked: CompareParameters, command: str, is_branch: bool
) -> RowCommandsData:
    """Return the commands to suggest after one database was compared.

    They repeat the comparison with ``--trust-key``, ``--changed`` or ``-o``, or review and apply the SQL
    script if it was written already. `command` is their common beginning, and `asked` are this run's
    arguments, with the snapshots named by id. `is_branch` means that the source is a diverged member's data.
    """
    has_file = asked.file not in {"", STDOUT}
    file = asked.file if has_file else _file_name(database, asked.snapshots[0])
    # `force` lets a repeated run replace the script that this run has written
    writing = replace(asked, databases=(database,), file=file, force=has_file)
    commands = RowCommandsData()
    # Either flag would mix the lost rows of these tables with the new rows that have got their keys.
    with_reused_keys = {table.name for table in comparison.tables if table.counts and table.counts.reused}
    suspects = with_reused_keys.union(comparison.suspect_keys)
    to_trust = tuple(name for name in comparison.doubted_keys if name not in suspects)
    if to_trust:
        trusting = replace(writing, trusted_keys=asked.trusted_keys + to_trust)
        commands = replace(commands, trust_keys=trusting.command_line(command))
    column = _most_changed_column(comparison, suspects)
    # the changed rows of a branch are conflicts, which --changed leaves alone
    if column and not asked.changed and not is_branch:
        commands = replace(commands, changed=replace(writing, changed=(column,)).command_line(command))

    counts = [table.counts for table in comparison.tables if table.counts]
    has_writes = any(count.inserts or count.updates for count in counts)
    if not has_writes and not with_reused_keys:
        return commands
    if not has_file:
        return replace(commands, write=writing.command_line(command))
    pager = "zless" if compressed(file) else "less"
    apply = _apply_command(comparison.client, file) if has_writes else ""
    return replace(commands, review=f"{pager} {shell_word(file)}", apply=apply)


def _file_name(database: str, snapshot_id: str) -> str:
    """Return the name to suggest for the SQL script, such as ``shop-4f2a9c1e.sql``."""
    plain_name = re.sub(r"\W", "_", database)
    return f"{plain_name}-{snapshot_id}.sql"


def _most_changed_column(comparison: RowComparison, left_out: set[str]) -> str:
    """Return the ``TABLE.COLUMN`` that differs in the most rows, as an example for ``--changed``, or ""."""
    rows_by_column: dict[str, int] = {}
    for table in comparison.tables:
        if table.counts and table.name not in left_out:
            for column, rows in table.counts.columns.items():
                rows_by_column[f"{table.name}.{column}"] = rows
    return max(rows_by_column, key=lambda column: rows_by_column[column], default="")


def _apply_command(client: tuple[str, ...], file: str) -> str:
    """Return the shell command that feeds the script to the database's client, or "" without a client."""
    if not client:
        return ""
    client_command = " ".join(map(shell_word, client))
    if compressed(file):
        return f"gunzip < {shell_word(file)} | {client_command}"
    return f"{client_command} < {shell_word(file)}"
