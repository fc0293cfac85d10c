"""Build the command line for typer from the commands and their settings.

Parsing returns an `Invocation`. The command runs outside of typer, which would handle signals and errors
itself. Options that were not given are None, and get their values in `config.resolve`.
"""

from __future__ import annotations

import inspect
import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, cast

import typer
from typer.core import TyperCommand, TyperGroup

from hasteward.cli import help_text
from hasteward.cli.catalog import Catalog, installed
from hasteward.cli.command import Argument, Command, PlainForm
from hasteward.cli.corrections import corrected, respelled, unexpected_words
from hasteward.cli.global_flags import LEADING, unused_flags
from hasteward.cli.shared import BASIC, SHARED
from hasteward.config.setting import Kind, KnownSettings, Setting, engine_settings
from hasteward.hookspecs import CommandSpec
from hasteward.plugins import Plugins

#: what `parse` raises for a wrong command line
UsageProblem = typer.TyperException

#: set by the script that `hasteward completion` prints
_COMPLETION = "_HASTEWARD_COMPLETE"
_WIDTH = {"max_content_width": 100, "help_option_names": ["-h", "--help"]}
_ABOUT = "Triage, repair, backup and restore of database clusters."


@dataclass(frozen=True, slots=True)
class Invocation:
    """A parsed command line: the command, the given values, its positional arguments, and the options that
    engines add to it. `known` has the settings of all commands and engines. `ignored` are the flags that
    were given and have no effect.
    """

    command: str
    verb: Command
    given: Mapping[str, Any]
    arguments: Mapping[str, tuple[str, ...]]
    engines: Mapping[str, Sequence[Setting]]
    known: Mapping[str, Setting]
    settings: Sequence[Setting]
    ignored: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Contributed:
    """A plugin's command with its unparsed arguments."""

    function: Callable[[list[str]], int | None]
    arguments: tuple[str, ...]


#: returns the installed plugins; they are loaded on the first call
Installed = Callable[[], "Plugins"]
#: a name, a type, and its `typer.Option` or `typer.Argument`
_Declaration = tuple[str, type, Any]


def _merged(engines: Mapping[str, Sequence[Setting]]) -> list[Setting]:
    """One option for each name, with the help texts of all engines that have it."""
    found: dict[str, list[Setting]] = {}
    for settings in engines.values():
        for one in settings:
            found.setdefault(one.name, []).append(one)
    return [
        replace(same[0], help=" ".join(f"{one.engine}: {one.help}" for one in same))
        for same in found.values()
    ]


def _parameters(declarations: Sequence[_Declaration]) -> list[Any]:
    """Let typer make parameters. It reads them from the signature of a function."""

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
    parameters = typer.main.get_command(app).params[: len(declarations)]
    for parameter, (name, _, _) in zip(parameters, declarations, strict=True):
        parameter.name = name
    return parameters


def _option(setting: Setting, note: str = "", *, hidden: bool = False) -> _Declaration:
    decls = [f"{setting.flag}/--no-{setting.flag[2:]}" if setting.negated else setting.flag]
    if setting.short:
        decls.append(setting.short)
    facts = [f"env: {', '.join(setting.env)}"] if setting.env else []
    if setting.default not in (None, False, ()):
        facts.append(f"default: {_shown(setting.default)}")
    text = note or setting.help
    boolean = setting.kind is Kind.BOOLEAN
    option = typer.Option(
        None,
        *decls,
        show_default=False,
        hidden=hidden,
        metavar=None if boolean else (setting.metavar or "|".join(setting.choices) or "VALUE"),
        help=f"{text}  [{'; '.join(facts)}]" if facts else text,
        autocompletion=_completer(setting),
    )
    return setting.name, bool if boolean else list[str] if setting.kind is Kind.LIST else str, option


def _argument(argument: Argument) -> _Declaration:
    word = ("|".join(argument.choices) or argument.name.upper()) + ("..." if argument.several else "")
    positional = typer.Argument(
        ... if argument.required else None,
        metavar=word if argument.required else f"[{word}]",
        autocompletion=_offer(lambda: argument.choices),
    )
    return argument.name, list[str] if argument.several else str, positional


def _shown(default: object) -> str:
    if default is True:
        return "yes"
    return str(int(default)) if isinstance(default, float) else str(default)


def _offer(words: Callable[[], Sequence[str]]) -> Callable[[str], list[str]]:
    """A completion function that offers the words with the typed prefix."""
    return lambda incomplete: [word for word in words() if word.startswith(incomplete)]


def _completer(setting: Setting) -> Callable[[str], list[str]] | None:
    if setting.name == "engine":
        return _offer(lambda: sorted(installed().plugins().engines))
    return _offer(lambda: setting.choices) if setting.choices else None


class VerbCommand(TyperCommand):
    """A command for typer. Invoking it returns the `Invocation`; it does not run the command."""

    def __init__(self, command: str, catalog: Catalog) -> None:
        self.command = command
        self.verb = verb = catalog[command]
        self.settings = catalog.settings_of(command)
        self.engines = catalog.engine_options(command)
        self._catalog = catalog
        self._everything = False
        self._of_engines = [setting for setting in _merged(self.engines) if setting.has_flag]
        self._unused = unused_flags((*self.settings, *self._of_engines)) if verb.ignores else []
        parameters = [_argument(one) for one in verb.arguments]
        parameters += [_option(one, verb.notes.get(one.name, "")) for one in self.settings if one.has_flag]
        parameters += map(_option, self._of_engines)
        parameters += [_option(setting, hidden=True) for setting in self._unused]
        super().__init__(
            command.rpartition(" ")[2],
            params=_parameters(parameters),
            help=f"{verb.help}\n\n{verb.details}".strip(),
            context_settings={**_WIDTH, "allow_extra_args": True},
            rich_markup_mode=None,
        )

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Replace ``--deep`` with ``--deep=yes``, because typer has no options with an optional value."""
        bare = {one.flag: f"{one.flag}={one.bare}" for one in self.settings if one.bare}
        self._everything = help_text.ALL in args
        return super().parse_args(ctx, respelled(args, {**bare, help_text.ALL: "--help"}))

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """Print its own options and examples, then the shared options, then the exit statuses."""
        records = {one.name: one.get_help_record(ctx) for one in self.params}
        page = help_text.CommandHelp(self.command, self.verb, self.settings, self._of_engines, records)
        (page.write_all if self._everything else page.write)(formatter)

    def invoke(self, ctx: Any) -> Invocation:
        """Collect the values that were given before and after the command."""
        given = {name: value for name, value in ctx.params.items() if value not in (None, ())}
        if ctx.args:
            given["cluster"] = self._stray(ctx, given)
        arguments = {one.name: self._words(ctx, one, given.pop(one.name, ())) for one in self.verb.arguments}
        names = {setting.name for setting in (*self.settings, *self._unused)}
        for setting in LEADING:
            if (value := ctx.find_root().params.get(setting.name)) in (None, ()):
                continue
            if setting.name not in names:
                ctx.fail(f"{setting.flag} has no meaning for {self.command!r}.")
            given.setdefault(setting.name, value)
        ignored = self._take_unused(ctx, given)
        if (owner := self.verb.engine) and given.setdefault("engine", owner).lower() != owner.lower():
            ctx.fail(f"{self.command!r} is a command of engine {owner}, not of {given['engine']}.")
        verb, settings, engines = self.verb, self.settings, self.engines
        if verb.plain and not given.get(verb.plain.unless.name):
            settings = self._plain_settings(ctx, verb.plain, given)
            verb, engines = verb.plain.command, {}
        # a key of the file may be for another command, whose setting has the name of one of ours
        own = [setting for setting in settings if setting.in_file or setting.engine]
        known = KnownSettings((*own, *SHARED.values()), self._options_of_engines, self._catalog.file_settings)
        return Invocation(self.command, verb, given, arguments, engines, known, settings, ignored)

    def _plain_settings(self, ctx: Any, plain: PlainForm, given: Mapping[str, Any]) -> list[Setting]:
        """Return the settings of the plain form, and refuse the flags that only the full command has."""
        accepted = list(dict.fromkeys((*plain.command.settings, *BASIC)))
        for setting in (*self.settings, *self._of_engines):
            if setting.name in given and setting not in accepted:
                ctx.fail(f"{setting.flag} has no meaning for {self.command!r} without {plain.unless.flag}.")
        return accepted

    def _take_unused(self, ctx: Any, given: dict[str, Any]) -> list[str]:
        """Remove the global flags that the command has no use for. Returns those that are not the default."""
        unused = [flag for flag in self._unused if given.pop(flag.name, flag.default) != flag.default]
        for setting in unused:
            if setting.name not in self.verb.ignores:
                ctx.fail(f"{self.command} changes data, and would not keep to {setting.flag}; omit it")
        return [setting.flag for setting in unused]

    @staticmethod
    def _words(ctx: Any, argument: Argument, typed: str | Sequence[str]) -> tuple[str, ...]:
        words = (typed,) if isinstance(typed, str) else tuple(typed)
        for word in words if argument.choices else ():
            if word not in argument.choices:
                ctx.fail(f"{word!r} is not one of {', '.join(argument.choices)}.")
        return words

    def _stray(self, ctx: Any, given: Mapping[str, Any]) -> str:
        """Accept the cluster's name without ``-c`` if the command does. Otherwise raise the error."""
        about_cluster = self.verb.about_cluster and not self.verb.arguments
        unnamed = "cluster" not in given and ctx.find_root().params.get("cluster") is None
        if self.verb.bare_cluster and unnamed and len(ctx.args) == 1:
            return str(ctx.args[0])
        takes_id = SHARED["snapshot"] in self.verb.settings and "snapshot" not in given
        raise unexpected_words(
            self.command, ctx.args, ctx.obj, about_cluster=about_cluster and unnamed, takes_id=takes_id
        )

    def _options_of_engines(self) -> list[Setting]:
        return [one for each in engine_settings(self._catalog.plugins().options).values() for one in each]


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
        super().__init__(context_settings=dict(_WIDTH), rich_markup_mode=None, **more)

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Show the help text if there are no arguments."""
        return super().parse_args(ctx, ["--help"] if args in ([], [help_text.ALL]) else args)

    def _specs(self) -> list[CommandSpec]:
        return [spec for name, spec in self._catalog.specs().items() if name.startswith(self.prefix)]

    def list_commands(self, ctx: Any) -> list[str]:
        """The words that can come next."""
        del ctx
        return list(dict.fromkeys(spec.name.removeprefix(self.prefix).split()[0] for spec in self._specs()))

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        """Import and return the command; None if it does not exist."""
        del ctx
        name, catalog = self.prefix + cmd_name, self._catalog
        if catalog.is_group(name):
            return Group(catalog, f"{name} ", name=cmd_name)
        if (spec := catalog.spec(name)) is None:
            return None
        return (
            VerbCommand(name, catalog)
            if catalog.find(name)
            else ContributedCommand(spec, catalog.target(spec))
        )

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """Print the commands, without importing them."""
        del ctx
        help_text.commands(formatter, self._specs(), self._catalog.plugins().clashes)

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Extend typer's "Did you mean" to our commands, which it has not imported."""
        name = self.prefix + args[0]
        if not self._catalog.is_group(name) and self._catalog.spec(name) is None:
            if not ctx.resilient_parsing:  # completion prints no errors
                self._catalog.plugins().require_command(name)
            for spec in self._catalog.specs().values():
                if name in spec.suggest_for:
                    ctx.fail(f"No such command {args[0]!r}. Did you mean {spec.name!r}?")
            self.commands = cast("dict[str, Any]", dict.fromkeys(self.list_commands(ctx)))
        return super().resolve_command(ctx, args)


def unknown_option(option: str, command: str, plugins: Installed) -> str:
    """An error text that names the commands which accept the option; "" if there are none."""
    catalog = Catalog(plugins)
    takers = [
        name
        for name, verb in catalog.commands().items()
        if not verb.every_setting
        and any(option in {one.flag, one.short} for one in catalog.settings_of(name))
    ]
    return f"{option} is an option of {', '.join(takers)}, not of {command}" if takers else ""


def root(catalog: Catalog) -> Group:
    """The whole command line."""
    return Group(catalog, name="hasteward", help=_ABOUT, params=_parameters([*map(_option, LEADING)]))


def parse(arguments: Sequence[str], plugins: Installed) -> Invocation | Contributed | int:
    """Parse the command line. Returns an exit status if only help was shown. Raises `UsageProblem` and
    SystemExit.
    """
    catalog = Catalog(plugins)
    words = corrected(arguments, catalog)
    result = root(catalog).main(
        words, prog_name="hasteward", complete_var=_COMPLETION, standalone_mode=False, obj=words
    )
    return result if isinstance(result, Invocation | Contributed) else int(result or 0)
