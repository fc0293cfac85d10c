"""Build the command line for typer from the commands and their settings.

Parsing returns an `Invocation`. The command runs outside of typer, which would handle signals and errors
itself. Options that were not given are None, and get their values in `config.resolve`.
"""

from __future__ import annotations

import inspect
import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from typing import Any, cast

import typer
from typer.core import TyperCommand, TyperGroup

from hasteward.cli.catalog import Catalog
from hasteward.cli.command import Argument, Command, PlainForm
from hasteward.cli.parsing import help_text
from hasteward.cli.parsing.completers import completer
from hasteward.cli.parsing.corrections import (
    command_index,
    correct_arguments,
    replace_options,
    unexpected_words,
)
from hasteward.cli.parsing.global_flags import LEADING, unused_flags
from hasteward.cli.shared import BASIC, SHARED
from hasteward.config.setting import Kind, KnownSettings, Setting, engine_settings
from hasteward.hookspecs import CommandSpec
from hasteward.plugins import Plugins

#: what `parse` raises for a wrong command line
UsageProblem = typer.TyperException

#: set by the script that `hasteward completion` prints
_COMPLETION = "_HASTEWARD_COMPLETE"
_CONTEXT_SETTINGS = {
    "max_content_width": 100,
    "help_option_names": ["-h", "--help"],
    "default_map": {"help": False},  # typer would check None with pydantic; see `_as_typed`
}
#: flags that users of restic type, and their equivalents here
_RESTIC_FLAGS = {
    "-r": "--backups-path",
    "--repo": "--backups-path",
    "--repository": "--backups-path",
    "--password-file": "--restic-password-file",
    "--password-command": "--restic-password-command",
}
_ABOUT = "Back up and restore databases and files, on a server or in Kubernetes. Triage and repair clusters."


@dataclass(frozen=True, slots=True)
class Invocation:
    """A parsed command line.

    `command` is the command's name, and `verb` its definition. `given` are the values of the typed flags, and
    `arguments` the positional ones. `settings` and `engines` are the options that the command accepts;
    `known` are those of all commands and engines. `ignored` are the typed flags that have no effect.
    """

    command: str
    verb: Command
    given: Mapping[str, Any]
    arguments: Mapping[str, tuple[str, ...]]
    engines: Mapping[str, Sequence[Setting]]
    known: Mapping[str, Setting]
    settings: Sequence[Setting]
    ignored: Sequence[str] = ()

    def command_words(self) -> list[str]:
        """Return the name of the command and its positional arguments, without flags."""
        return [*self.command.split(), *chain.from_iterable(self.arguments.values())]


@dataclass(frozen=True, slots=True)
class Contributed:
    """A plugin's command with its unparsed arguments."""

    function: Callable[[list[str]], int | None]
    arguments: tuple[str, ...]


#: returns the installed plugins; they are loaded on the first call
Installed = Callable[[], "Plugins"]
#: a name, a type, and its `typer.Option` or `typer.Argument`
_Declaration = tuple[str, type, Any]


def _merge_engine_options(engines: Mapping[str, Sequence[Setting]]) -> list[Setting]:
    """Return one option for each name, with the help texts of all engines that have that option."""
    by_name: dict[str, list[Setting]] = {}
    for option in chain.from_iterable(engines.values()):
        by_name.setdefault(option.name, []).append(option)
    merged = []
    for options in by_name.values():
        text = " ".join(f"{option.engine}: {option.help}" for option in options)
        essential_for = tuple(chain.from_iterable(option.essential_for for option in options))
        merged.append(replace(options[0], help=text, essential_for=essential_for))
    return merged


def _parameters(declarations: Sequence[_Declaration]) -> list[Any]:
    """Create typer's parameters. Typer only reads them from a signature, so a dummy function is given one."""

    def function() -> None: ...

    # numbered at first, because the name of an option may be a keyword of Python
    cast("Any", function).__signature__ = inspect.Signature(
        [
            inspect.Parameter(f"p{number}", inspect.Parameter.KEYWORD_ONLY, annotation=kind, default=info)
            for number, (_, kind, info) in enumerate(declarations)
        ]
    )
    app = typer.Typer(add_completion=_COMPLETION in os.environ)  # this also registers the shells
    app.command()(function)
    parameters: list[Any] = typer.main.get_command(app).params[: len(declarations)]
    for parameter, (name, _, _) in zip(parameters, declarations, strict=True):
        parameter.name = name
        if not parameter.required:
            parameter.process_value = _as_typed
    return parameters


def _as_typed(_ctx: Any, value: object) -> object:
    """Return a value unchecked, and repeated values as a tuple.

    Settings check their own values, and typer's check would import pydantic, which takes 80 ms.
    """
    return tuple(value) if isinstance(value, list) else value


def _option(setting: Setting, note: str = "", *, hidden: bool = False) -> _Declaration:
    """Declare a setting as an option for typer. `note` replaces the setting's help text."""
    spellings = [f"{setting.flag}/--no-{setting.flag[2:]}" if setting.negated else setting.flag]
    if setting.short:
        spellings.append(setting.short)
    facts = [f"env: {', '.join(setting.env)}"] if setting.env else []
    if setting.default not in (None, False, ()):
        facts.append(f"default: {_format_default(setting.default)}")
    text = note or setting.help
    is_boolean = setting.kind is Kind.BOOLEAN
    option = typer.Option(
        None,
        *spellings,
        show_default=False,
        hidden=hidden,
        metavar=None if is_boolean else (setting.metavar or "|".join(setting.choices) or "VALUE"),
        help=f"{text}  [{'; '.join(facts)}]" if facts else text,
        autocompletion=completer(setting),
    )
    if setting.one_per_run:  # typer would keep only the last value
        return setting.name, list[str], option
    value_types: dict[Kind, type] = {Kind.BOOLEAN: bool, Kind.LIST: list[str]}
    return setting.name, value_types.get(setting.kind, str), option


def _argument(argument: Argument) -> _Declaration:
    """Declare a positional argument for typer."""
    word = "|".join(argument.choices) or argument.name.upper()
    positional = typer.Argument(
        ... if argument.required else None,
        metavar=word,
        autocompletion=completer(argument),
    )
    return argument.name, list[str] if argument.several else str, positional


def _format_default(default: object) -> str:
    if default is True:
        return "yes"
    return str(int(default)) if isinstance(default, float) else str(default)


class VerbCommand(TyperCommand):
    """A command for typer. Invoking it returns the `Invocation`; it does not run the command."""

    def __init__(self, command: str, catalog: Catalog) -> None:
        """Declare the arguments and options of the command named `command`, including those of engines.

        Global flags that it does not use become hidden options, so that they can be ignored with a warning.
        """
        self.command = command
        self.verb = verb = catalog[command]
        self.settings = catalog.settings_of(command)
        self.engines = catalog.engine_options(command)
        self._catalog = catalog
        self._wants_full_help = False
        self._of_engines = [setting for setting in _merge_engine_options(self.engines) if setting.has_flag]
        self._unused = unused_flags((*self.settings, *self._of_engines), verb.ignores) if verb.ignores else []
        parameters = [_argument(argument) for argument in verb.arguments]
        parameters += [
            _option(setting, verb.notes.get(setting.name, ""))
            for setting in self.settings
            if setting.has_flag
        ]
        parameters += map(_option, self._of_engines)
        parameters += [_option(setting, hidden=True) for setting in self._unused]
        super().__init__(
            command.rpartition(" ")[2],
            params=_parameters(parameters),
            help=f"{verb.help}\n\n{verb.details}".strip(),
            context_settings={**_CONTEXT_SETTINGS, "allow_extra_args": True},
            rich_markup_mode=None,
        )

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Rewrite the arguments that typer cannot handle, then parse them.

        ``--deep`` becomes ``--deep=yes``, because typer has no options with an optional value. ``--help-all``
        becomes ``--help``, and is remembered for `format_options`.
        """
        bare = {setting.flag: f"{setting.flag}={setting.bare}" for setting in self.settings if setting.bare}
        self._wants_full_help = help_text.ALL in args
        return super().parse_args(ctx, replace_options(args, {**bare, help_text.ALL: "--help"}))

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """Print its own options and examples, then the shared options, then the exit statuses."""
        records = {parameter.name: parameter.get_help_record(ctx) for parameter in self.params}
        page = help_text.CommandHelp(self.command, self.verb, self.settings, self._of_engines, records)
        if self._wants_full_help:
            page.write_all(formatter)
        else:
            page.write(formatter)

    def invoke(self, ctx: Any) -> Invocation:
        """Collect and check the values that were given before and after the command, without running it."""
        verb = self.verb
        given = {name: value for name, value in ctx.params.items() if value not in (None, ())}
        for setting in self.settings:
            if setting.one_per_run and setting.name in given:
                given[setting.name] = self._only_value(ctx, setting, given[setting.name])
        if ctx.args:
            given["cluster"] = self._bare_cluster_name(ctx, given)
        arguments = {}
        for argument in verb.arguments:
            arguments[argument.name] = self._words(ctx, argument, given.pop(argument.name, ()))
        self._add_leading_flags(ctx, given)
        ignored = self._take_unused(ctx, given)
        if owner := verb.engine:
            given.setdefault("engine", owner)
            if given["engine"].lower() != owner.lower():
                ctx.fail(f"{self.command!r} is a command of engine {owner}, not of {given['engine']}.")
        settings = self.settings
        engines = self.engines
        if verb.plain and not given.get(verb.plain.unless.name):
            # without its flag, as in `diff` without --rows, a simpler command runs instead
            settings = self._plain_settings(ctx, verb.plain, given)
            verb = verb.plain.command
            engines = {}
        # a per-run setting of this command must not hide another command's file setting of the same name
        own = [setting for setting in settings if setting.in_file or setting.engine]
        known = KnownSettings((*own, *SHARED.values()), self._options_of_engines, self._catalog.file_settings)
        return Invocation(self.command, verb, given, arguments, engines, known, settings, ignored)

    def _only_value(self, ctx: Any, setting: Setting, typed: Sequence[str]) -> str:
        """Return the value of a flag that was `typed` once or more. Different values are a usage error."""
        if len(set(typed)) > 1:
            remedy = f"run one {self.command} for each {setting.name}"
            ctx.fail(f"{self.command} takes only one {setting.flag}; {remedy}.")
        return typed[0]

    def _add_leading_flags(self, ctx: Any, given: dict[str, Any]) -> None:
        """Add the flags that precede the command to `given`. A flag after the command takes precedence."""
        accepted = {setting.name for setting in (*self.settings, *self._unused) if setting.has_flag}
        for setting in LEADING:
            value = ctx.find_root().params.get(setting.name)
            if value in (None, ()):
                continue
            if setting.name not in accepted:
                ctx.fail(f"{setting.flag} has no meaning for {self.command!r}.")
            given.setdefault(setting.name, value)

    def _plain_settings(self, ctx: Any, plain: PlainForm, given: Mapping[str, Any]) -> list[Setting]:
        """Return the settings of a command's simpler form, such as ``diff`` without ``--rows``.

        A `given` flag that only the full form has is a usage error.
        """
        accepted = list(dict.fromkeys((*plain.command.settings, *BASIC)))
        for setting in (*self.settings, *self._of_engines):
            if setting.name in given and setting not in accepted:
                ctx.fail(f"{setting.flag} has no meaning for {self.command!r} without {plain.unless.flag}.")
        return accepted

    def _take_unused(self, ctx: Any, given: dict[str, Any]) -> list[str]:
        """Remove the global flags that the command does not use, and return the flags to warn about.

        A flag with its default value is dropped silently. A flag that the command may not ignore is a usage
        error, because the user would expect it to limit what is changed.
        """
        unused = [flag for flag in self._unused if given.pop(flag.name, flag.default) != flag.default]
        for setting in unused:
            if setting.name not in self.verb.ignores:
                ctx.fail(f"{self.command} changes data, and would not keep to {setting.flag}; omit it")
        return [setting.flag for setting in unused]

    @staticmethod
    def _words(ctx: Any, argument: Argument, typed: str | Sequence[str]) -> tuple[str, ...]:
        """Return the words of a positional argument, after checking them against its choices."""
        words = (typed,) if isinstance(typed, str) else tuple(typed)
        for word in words:
            if argument.choices and word not in argument.choices:
                ctx.fail(f"{word!r} is not one of {', '.join(argument.choices)}.")
        return words

    def _bare_cluster_name(self, ctx: Any, given: Mapping[str, Any]) -> str:
        """Return the cluster's name if it was typed without ``-c``, as the only word that no option took.

        Raises BadUsage if the command does not allow that, has a cluster already, or got several such words.
        """
        about_cluster = self.verb.about_cluster and not self.verb.arguments
        unnamed = "cluster" not in given and ctx.find_root().params.get("cluster") is None
        if self.verb.bare_cluster and unnamed and len(ctx.args) == 1:
            return str(ctx.args[0])
        takes_id = SHARED["snapshot"] in self.verb.settings and "snapshot" not in given
        error = unexpected_words(
            self.command, ctx.args, ctx.obj, about_cluster=about_cluster and unnamed, takes_id=takes_id
        )
        error.hint = self.verb.usage_hint or error.hint
        raise error

    def _options_of_engines(self) -> list[Setting]:
        by_engine = engine_settings(self._catalog.plugins().options)
        return list(chain.from_iterable(by_engine.values()))


class ContributedCommand(TyperCommand):
    """A plugin's command that parses its arguments itself, including ``--help``."""

    def __init__(self, spec: CommandSpec, function: Any) -> None:
        self.function = function
        super().__init__(
            spec.name.rpartition(" ")[2], help=spec.help, add_help_option=False, rich_markup_mode=None
        )

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Keep the arguments unparsed."""
        ctx.args = list(args)
        return args

    def invoke(self, ctx: Any) -> Contributed:
        """Return the command with its arguments."""
        return Contributed(self.function, tuple(ctx.args))


class Group(TyperGroup):
    """All commands, or those that begin with `prefix`. Only the module of the chosen one is imported."""

    def __init__(self, catalog: Catalog, prefix: str = "", **more: Any) -> None:
        self.prefix = prefix
        self._catalog = catalog
        self._wants_full_help = False
        super().__init__(context_settings=dict(_CONTEXT_SETTINGS), rich_markup_mode=None, **more)

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Show the help text if there are no arguments, or ``--help-all`` precedes the command."""
        self._wants_full_help = help_text.ALL in args[: command_index(args)]
        is_bare = not args and not ctx.resilient_parsing  # Tab does not offer a flag that is there already
        return super().parse_args(ctx, ["--help"] if self._wants_full_help or is_bare else args)

    def _specs(self) -> list[CommandSpec]:
        """Return the commands to list, complete and suggest."""
        specs = [spec for name, spec in self._catalog.specs().items() if name.startswith(self.prefix)]
        return [spec for spec in specs if self._wants_full_help or not spec.internal]

    def list_commands(self, ctx: Any) -> list[str]:
        """Return the words that can follow this group's prefix on the command line."""
        del ctx
        return list(dict.fromkeys(spec.name.removeprefix(self.prefix).split()[0] for spec in self._specs()))

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        """Import and return the command or subgroup; None if it does not exist."""
        del ctx
        name = self.prefix + cmd_name
        catalog = self._catalog
        if catalog.is_group(name):
            return Group(catalog, f"{name} ", name=cmd_name)
        spec = catalog.spec(name)
        if spec is None:
            return None
        if catalog.find(name):
            return VerbCommand(name, catalog)
        return ContributedCommand(spec, catalog.target(spec))

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """Print how to start, and the commands, without importing them."""
        del ctx
        if not self.prefix:
            help_text.first_steps(formatter, self._catalog.specs())
        help_text.commands(formatter, self._specs(), self._catalog.plugins().clashes)

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Find the command that `args` begins with. For an unknown one, make the error suggest another."""
        name = self.prefix + args[0]
        if not self._catalog.is_group(name) and self._catalog.spec(name) is None:
            if not ctx.resilient_parsing:  # completion prints no errors
                self._catalog.plugins().require_command(name)
            for spec in self._catalog.specs().values():
                if name in spec.suggest_for:
                    ctx.fail(f"No such command {args[0]!r}. Did you mean {spec.name!r}?")
            # typer takes its "Did you mean" from these keys, so no command has to be imported
            self.commands = cast("dict[str, Any]", dict.fromkeys(self.list_commands(ctx)))
        return super().resolve_command(ctx, args)


def unknown_option(option: str, command: str, plugins: Installed) -> str:
    """Return an error text that names the right flag, or the commands that accept `option`; else ""."""
    catalog = Catalog(plugins)
    if equivalent := _RESTIC_FLAGS.get(option):
        settings = catalog.settings_of(command) if catalog.find(command) else LEADING
        if any(setting.flag == equivalent for setting in settings):
            return f"No such option: {option}. Did you mean {equivalent}?"
        return f"No such option: {option}. {command!r} takes no repository"
    accepting = [
        name
        for name, verb in catalog.commands().items()
        if not verb.every_setting
        and any(option in {setting.flag, setting.short} for setting in catalog.settings_of(name))
    ]
    return f"{option} is an option of {', '.join(accepting)}, not of {command}" if accepting else ""


def root(catalog: Catalog) -> Group:
    """Build the top-level command group, with the flags that may precede a command."""
    return Group(catalog, name="hasteward", help=_ABOUT, params=_parameters([*map(_option, LEADING)]))


def parse(arguments: Sequence[str], plugins: Installed) -> Invocation | Contributed | int:
    """Parse the command line. Returns an exit status if only help was shown. Raises `UsageProblem` and
    SystemExit.
    """
    catalog = Catalog(plugins)
    words = correct_arguments(arguments, catalog)
    result = root(catalog).main(
        words, prog_name="hasteward", complete_var=_COMPLETION, standalone_mode=False, obj=words
    )
    return result if isinstance(result, Invocation | Contributed) else int(result or 0)
