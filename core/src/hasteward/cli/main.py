"""The entry point: parse the command line, run the command, print its answer or its error."""

from __future__ import annotations

import functools
import gc
import os
import sys
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from hasteward import __version__
from hasteward.domain.errors import ExitCode, HastewardError, Interrupted
from hasteward.domain.suggestion import Suggestion

if TYPE_CHECKING:
    from hasteward.app.world import World
    from hasteward.cli.parsing.parser import Contributed, Invocation
    from hasteward.plugins import Plugins


def main(argv: Sequence[str] | None = None, world: World | None = None) -> int:
    """Run one command and return its exit status. Tests pass a `world` of fakes."""
    arguments = list(sys.argv[1:] if argv is None else argv)
    if arguments == ["--version"]:
        try:
            sys.stdout.write(f"hasteward {__version__}\n")
            sys.stdout.flush()
        except OSError:
            arguments = ["version"]  # run the command, which reports the error
        else:
            return ExitCode.OK
    # collecting garbage during imports and parsing takes time and finds nothing
    gc.disable()
    if argv is None:
        # Python lists an archive that is not there. The search for plugins would import zipfile to open it.
        sys.path[:] = [entry for entry in sys.path if not entry.endswith(".zip") or os.access(entry, os.F_OK)]
    from hasteward.cli.signals import handling_signals
    from hasteward.ports.interruption import signal_name

    with handling_signals():
        try:
            return _main(arguments, world, owns_process=argv is None)
        except SystemExit as error:
            return _exit_status(error)
        except KeyboardInterrupt as error:
            return _report_error(Interrupted(f"stopped by {signal_name(error)}"), arguments)
        except Exception as error:  # noqa: BLE001  the outermost frame: every error becomes a status
            return _report_error(error, arguments)
        finally:
            # so that the last collection, at the end of the interpreter, skips all modules (saves 40 ms)
            gc.freeze()
            gc.enable()


def _main(arguments: list[str], world: World | None, *, owns_process: bool) -> int:
    """Parse the arguments, run the command, and return its exit status.

    `owns_process` is False if another program or a test has called `main`. Otherwise core dumps are disabled,
    because they would contain secrets.
    """
    from hasteward.cli.parsing import parser
    from hasteward.cli.render.write_errors import converting_write_errors
    from hasteward.cli.shared import SHARED
    from hasteward.plugins import built_in, installed_entry_points, load

    @functools.cache
    def plugins() -> Plugins:
        return load(world.entry_points() if world else installed_entry_points(), SHARED, after=built_in())

    try:
        with converting_write_errors(sys.stdout):
            invocation = parser.parse(arguments, plugins)
    except parser.UsageProblem as error:
        raise _bad_usage(error, plugins) from error
    if isinstance(invocation, int):
        # The parser has already answered, as for --help.
        return invocation
    _require_linux(invocation)
    gc.freeze()  # the modules stay, so no collection needs to look at them
    if owns_process:
        gc.set_threshold(50_000)  # by default, years of snapshots are examined again and again
    gc.enable()
    if isinstance(invocation, parser.Contributed):
        # This command of a plugin parses its arguments itself.
        return int(invocation.function(list(invocation.arguments)) or 0)
    if owns_process and sys.platform == "linux":
        from hasteward.adapters.system import leave_no_core_dump

        leave_no_core_dump()
    from hasteward.cli.run import run

    try:
        return run(invocation, world, os.environ)
    except HastewardError as error:
        if error.code == "config.unknown_key":
            if causes := _broken_plugins_note(plugins()):
                error.message = error.message.rstrip("?") + causes
                error.hint = "correct the key, or repair the plugin that it belongs to"
        raise


def _report_error(error: Exception, arguments: Sequence[str]) -> int:
    """Print an error that no run has reported, and return the exit status."""
    from hasteward.cli.run import report_early_error  # slow to import, and --help does without it

    return report_early_error(error, arguments)


def _exit_status(error: SystemExit) -> int:
    """Return the status of a SystemExit from typer or a plugin. A message is printed, as Python does."""
    if error.code is None or isinstance(error.code, int):
        return error.code or ExitCode.OK
    sys.stderr.write(f"error: {error.code}\n")
    return ExitCode.FAILED


def _bad_usage(error: Exception, plugins: Callable[[], Plugins]) -> HastewardError:
    """Convert typer's usage error. For an unknown option, name the commands or plugins it may belong to."""
    from hasteward.cli.parsing.corrections import BadUsage
    from hasteward.cli.parsing.parser import VerbCommand, unknown_option

    context = getattr(error, "ctx", None)
    path = getattr(context, "command_path", "hasteward")
    message = str(getattr(error, "format_message", error.__str__)())
    # Only the error for an unknown option has `possibilities`. That for a missing value names its option too.
    option = getattr(error, "option_name", "") if hasattr(error, "possibilities") else ""
    if option:
        message = unknown_option(option, path.removeprefix("hasteward "), plugins) or message
    causes = _broken_plugins_note(plugins()) if option else ""
    hint = Suggestion("engines") if causes else f"{path} --help"
    command = getattr(context, "command", None)
    if isinstance(command, VerbCommand) and command.verb.usage_hint:
        hint = command.verb.usage_hint
    return BadUsage(message.rstrip(".") + causes, hint=hint)


def _broken_plugins_note(plugins: Plugins) -> str:
    """List the broken plugins, as a suffix for an error about an unknown option; "" if there are none."""
    return "".join(
        f"; {broken.name} could not be loaded, so its options are not known: {broken.reason}"
        for broken in plugins.broken
    )


def _require_linux(asked: Invocation | Contributed) -> None:
    """Raise DependencyError on other systems than Linux, except for `version` and a plugin's ``--help``."""
    from hasteward.cli.parsing.parser import Invocation

    is_version = isinstance(asked, Invocation) and asked.command == "version"
    harmless = is_version or "--help" in asked.arguments
    if not (harmless or sys.platform.startswith("linux")):
        from hasteward.cli.docker_hint import refusal

        raise refusal(asked)


if __name__ == "__main__":
    sys.exit(main())
