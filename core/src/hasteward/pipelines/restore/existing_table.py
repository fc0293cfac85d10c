"""The commands to offer when ``restore --table`` is refused because the table still exists."""

from __future__ import annotations

import shlex

from hasteward.plugins import Engine
from hasteward.ports.context import RestoreOptions

#: Flags of a restore that ``diff`` does not take. A snapshot id makes the member's number unnecessary.
_SWITCHES = {"--keep-old", "--no-keep-old", "--as-superuser", "--skip-broken", "--original-is-gone"}
_FLAGS_WITH_VALUE = {"--as", "--parallel", "--owner", "--instance", "-i"}


def existing_table_hint(
    engine: Engine, options: RestoreOptions, command: str, *, snapshot: str = "", moment: str = ""
) -> str:
    """Return the hint for a table restore that was refused because the table still exists.

    The command that loses the least comes first. `command` is the user's restore without its source, which is
    either the id `snapshot` or the flags `moment`.
    """
    source = moment or f"--snapshot {snapshot}"
    consent = "--replace-table"
    if options.replace_table:
        # The engine has refused in spite of the flag, so it asks for `force` itself.
        command = shlex.join(word for word in shlex.split(command) if word != consent)
        consent = "--force"
    restore = f"{command} {source}"
    copy_name = options.table.rpartition(".")[2].strip('"') + "_before"
    lines = []
    if engine.supports("compare_rows") and not options.from_cluster:
        lines.append(f"to find the lost rows and keep later writes: {_as_diff(command)} {moment or snapshot}")
    lines.append(f"to restore a copy beside it: {restore} --as {shlex.quote(copy_name)}")
    lines.append(f"to replace all its rows, later writes too: {restore} {consent}")
    return "\n".join(lines)


def _as_diff(restore_command: str) -> str:
    """Return the ``diff --rows`` command for the same cluster, repository and table."""
    diff_command = ["hasteward", "diff", "--rows"]
    words = iter(shlex.split(restore_command)[2:])
    for word in words:
        if word in _FLAGS_WITH_VALUE:
            next(words)  # Skip the flag's value too.
        elif word.partition("=")[0] not in _SWITCHES | _FLAGS_WITH_VALUE:
            diff_command.append(word)
    return shlex.join(diff_command)
