"""The commands to offer when ``restore --table`` is refused because the table still exists."""

from __future__ import annotations

from hasteward.domain.suggestion import Flag, Flags, Hint, Suggestion, with_flags
from hasteward.plugins import Engine
from hasteward.ports.context import RestoreOptions

#: Flags of a restore that ``diff`` does not take. A snapshot id makes the member's number unnecessary.
_ONLY_OF_RESTORE = (
    "--keep-old",
    "--no-keep-old",
    "--as-superuser",
    "--skip-broken",
    "--original-is-gone",
    "--replace-table",
    "--as",
    "--parallel",
    "--owner",
    "--instance",
    "-i",
)


def existing_table_hint(
    engine: Engine, options: RestoreOptions, command: str, *, snapshot: str = "", moment: str = ""
) -> str:
    """Return the hint for a table restore that was refused because the table still exists.

    The command that loses the least comes first. `command` is the user's restore without its source, which is
    either the id `snapshot` or the flags `moment`.
    """
    restore = with_flags(command, moment or Flags(snapshot=snapshot))
    replacing = with_flags(restore, replace_table=True)
    if options.replace_table and isinstance(restore, Suggestion):
        # The engine has refused in spite of the flag, so it asks for `force` itself.
        restore = restore.without("--replace-table")
        replacing = with_flags(restore, force=True)
    copy_name = options.table.rpartition(".")[2].strip('"') + "_before"
    lines = []
    if engine.supports("compare_rows") and not options.from_cluster and isinstance(command, Suggestion):
        flags = command.without(*_ONLY_OF_RESTORE).flags
        diff = Suggestion("diff", Flags(rows=True), flags, moment or Flag(snapshot))
        lines.append(Hint("to find the lost rows and keep later writes: ", diff))
    lines.append(Hint("to restore a copy beside it: ", with_flags(restore, as_=copy_name)))
    lines.append(Hint("to replace all its rows, later writes too: ", replacing))
    return Hint.of_lines(lines)
