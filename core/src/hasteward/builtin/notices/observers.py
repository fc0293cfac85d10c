"""The observers that the user configures: programs and URLs."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from hasteward.plugins import Observer, observer

# importing urllib takes 30 ms, so the adapters are imported only if they are configured


def programs(
    commands: Mapping[str, tuple[str, ...]],
    verbs: Sequence[str],
    seconds: float,
    environ: Mapping[str, str],
    detail: Callable[[str], None],
) -> Observer:
    """Runs hook programs, by their moments ``pre``, ``post`` and ``error``, for the commands in `verbs`."""
    from hasteward.builtin.notices.programs import HookPrograms, Moment

    by_moment = {Moment(name): argv for name, argv in commands.items()}
    hooks = HookPrograms(by_moment, verbs, seconds, environ, detail)
    return observer("hooks", hooks, hooks.patience)


def ping(url: str, place: str, seconds: float) -> Observer:
    """Pings a URL when a backup starts, succeeds or fails. `place` is where the URL was given."""
    from hasteward.builtin.notices.http import Ping, checked_url

    return observer("ping", Ping(checked_url(url, place), seconds), 2 * seconds + 5)


def notice(url: str, place: str, verbs: Sequence[str], seconds: float, *, always: bool) -> Observer:
    """Sends the run report after failed runs, or after every run."""
    from hasteward.builtin.notices.http import Notice, checked_url

    return observer("notice", Notice(checked_url(url, place), verbs, always, seconds), seconds + 5)
