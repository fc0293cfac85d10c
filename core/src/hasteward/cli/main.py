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

if TYPE_CHECKING:
    from hasteward.app.world import World
    from hasteward.cli.parser import Contributed, Invocation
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
    from hasteward.cli.signals import Stopped, handled

    with handled():
        try:
            return _main(arguments, world, alone=argv is None)
        except SystemExit as error:
            return _status(error)
        except KeyboardInterrupt as error:
            name = error.signal_name if isinstance(error, Stopped) else "SIGINT"
            return _failed(Interrupted(f"stopped by {name}"), arguments)
        except Exception as error:  # noqa: BLE001  the outermost frame: every error becomes a status
            return _failed(error, arguments)
        finally:
            # so that the last collection, at the end of the interpreter, skips all modules (saves 40 ms)
            gc.freeze()
            gc.enable()


def _main(arguments: list[str], world: World | None, *, alone: bool) -> int:
    """Parse and run. `alone`: the process is ours, so its core dumps can be disabled."""
    from hasteward.cli import parser
    from hasteward.cli.render.written import written
    from hasteward.cli.shared import SHARED
    from hasteward.plugins import built_in, installed_entry_points, load

    @functools.cache
    def plugins() -> Plugins:
        return load(world.entry_points() if world else installed_entry_points(), SHARED, after=built_in())

    try:
        with written(sys.stdout):
            asked = parser.parse(arguments, plugins)
    except parser.UsageProblem as error:
        raise _bad_usage(error, plugins) from error
    if isinstance(asked, int):
        return asked
    _require_linux(asked)
    gc.freeze()  # the modules stay, so no collection needs to look at them
    gc.enable()
    if isinstance(asked, parser.Contributed):
        return int(asked.function(list(asked.arguments)) or 0)
    if alone and sys.platform == "linux":
        from hasteward.adapters.system import leave_no_core_dump

        leave_no_core_dump()
    from hasteward.cli.run import run

    try:
        return run(asked, world, os.environ)
    except HastewardError as error:
        if error.code == "config.unknown_key" and (causes := _not_loaded(plugins())):
            error.message = error.message.rstrip("?") + causes
            error.hint = "correct the key, or repair the plugin that it belongs to"
        raise


def _failed(error: Exception, arguments: Sequence[str]) -> int:
    from hasteward.cli.run import failed  # slow to import, and --help does without it

    return failed(error, arguments)


def _status(error: SystemExit) -> int:
    """The exit status for SystemExit from typer or a plugin's command. A text is printed, as Python does."""
    if error.code is None or isinstance(error.code, int):
        return error.code or ExitCode.OK
    sys.stderr.write(f"error: {error.code}\n")
    return ExitCode.FAILED


def _bad_usage(error: Exception, plugins: Callable[[], Plugins]) -> HastewardError:
    from hasteward.cli.corrections import BadUsage
    from hasteward.cli.parser import unknown_option

    context = getattr(error, "ctx", None)
    path = getattr(context, "command_path", "hasteward")
    message = str(getattr(error, "format_message", error.__str__)())
    # the error about a missing value names its option too
    option = getattr(error, "option_name", "") if hasattr(error, "possibilities") else ""
    if option:
        message = unknown_option(option, path.removeprefix("hasteward "), plugins) or message
    causes = _not_loaded(plugins()) if option else ""
    return BadUsage(message.rstrip(".") + causes, hint="hasteward engines" if causes else f"{path} --help")


def _not_loaded(plugins: Plugins) -> str:
    """The end of an error about an unknown option, which may belong to a broken plugin."""
    return "".join(
        f"; {broken.name} could not be loaded, so its options are not known: {broken.reason}"
        for broken in plugins.broken
    )


def _require_linux(asked: Invocation | Contributed) -> None:
    """Only the version and help work everywhere; a plugin's command may print its help itself."""
    harmless = getattr(asked, "command", "") == "version" or "--help" in asked.arguments
    if not (harmless or sys.platform.startswith("linux")):
        from hasteward.cli.container import refusal

        raise refusal(asked)


if __name__ == "__main__":
    sys.exit(main())
