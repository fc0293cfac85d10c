"""Replace this process by restic, so that the terminal, the signals and the exit status are restic's own."""

from __future__ import annotations

import contextlib
import os
import signal
import sys
from collections.abc import Mapping, Sequence
from typing import NoReturn

from hasteward.domain.errors import DependencyError, HastewardError
from hasteward_restic.environment import cache_usable, child_environment
from hasteward_restic.password import password_descriptor
from hasteward_restic.process import Launcher
from hasteward_restic.program import find_program
from hasteward_restic.stores.files import ssh_files_prefix
from hasteward_restic.stores.variables import for_backend

#: `child_environment` sets these for output that we parse. Here a person reads it.
_OF_THE_USER = ("TZ", "RESTIC_PROGRESS_FPS")
#: the variables for the source of ``restic copy``
_SOURCE_PREFIX = "RESTIC_FROM_"


def hand_over(launcher: Launcher, arguments: Sequence[str]) -> NoReturn:
    """Become restic, with the location, password, credentials and options of the launcher's repository."""
    password = _accepted_password(launcher)
    environment = _environment(launcher, password)
    flags = launcher.options.flags
    if not cache_usable(environment) and not any(word.startswith("--cache-dir") for word in arguments):
        flags.append("--no-cache")
    if launcher.retry_lock is not None:
        flags.append(f"--retry-lock={launcher.retry_lock:f}s")
    with password_descriptor(password) as pipe:
        if password == password.strip():
            environment["RESTIC_PASSWORD_FILE"] = f"/dev/fd/{pipe}"
        else:
            # Restic strips spaces from a file, and standard input belongs to the user.
            environment["RESTIC_PASSWORD"] = password
        for descriptor in (pipe, *launcher.files):
            os.set_inheritable(descriptor, True)  # noqa: FBT003 (it takes no keywords)
        # The user's flags come last, so that they override the configured ones.
        _execute([*ssh_files_prefix(launcher.files), launcher.program.path, *flags, *arguments], environment)


def hand_over_without_repository(arguments: Sequence[str]) -> NoReturn:
    """Become restic for a command such as ``version``, which gets no password."""
    _execute([find_program().path, *arguments], for_backend(os.environ))


def _accepted_password(launcher: Launcher) -> str:
    """Return the password. If it may have spaces around it, ask the repository whether they count."""
    if launcher.password.has_outer_spaces():
        with contextlib.suppress(HastewardError):  # the user's command will report it
            launcher.run(["cat", "config", "--no-lock"], doing="trying the password")
    return launcher.password.reveal()


def _environment(launcher: Launcher, password: str) -> dict[str, str]:
    environment = child_environment(launcher.environment, launcher.location, password)
    for name in _OF_THE_USER:
        del environment[name]
    for name, value in launcher.environment.items():
        if name in _OF_THE_USER or name.startswith(_SOURCE_PREFIX):
            environment[name] = value
    return environment


def _execute(argv: Sequence[str], environment: Mapping[str, str]) -> NoReturn:
    for stream in filter(None, (sys.stdout, sys.stderr)):
        stream.flush()
    # Python ignores these, and restic would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    try:
        os.execvpe(argv[0], list(argv), environment)  # noqa: S606 (the user's words need no shell)
    except OSError as error:
        raise DependencyError(f"restic could not be started: {error}", code="restic.missing") from error
