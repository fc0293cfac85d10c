"""Options as data: the kinds of values, and the options that plugins add to the command line."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum

_NAME = re.compile(r"[a-z][a-z0-9]*(_[a-z0-9]+)*")
#: About 23 days. The kernel and the database servers count a wait in milliseconds, in 32 bits.
MOST_SECONDS = 2_000_000
#: A shorter wait would be rounded to 0, which often means "without a limit".
FEWEST_SECONDS = 0.001
#: the largest whole number that every reader of JSON takes exactly
LARGEST_INTEGER = 2**53 - 1
#: the most that fits into a count or an id of Kubernetes
LARGEST_INT32 = 2**31 - 1
LARGEST_PORT = 65535


class Kind(StrEnum):
    """How the text of a value is parsed."""

    TEXT = "text"
    CHOICE = "choice"
    INTEGER = "integer"
    SECONDS = "seconds"
    BOOLEAN = "boolean"
    LIST = "list"
    #: a command: split like in a shell, or a list in the configuration file; never run by a shell
    COMMAND = "command"


#: The value of an option, parsed as its `Kind`; None if it is not set and has no default.
Value = str | int | float | bool | tuple[str, ...] | None


@dataclass(frozen=True, slots=True)
class OptionSpec:
    """An option of a plugin. `name` determines the flag, the environment variable and the key in the file.

    ``db_type`` can be set by ``--db-type``, ``HASTEWARD_DB_TYPE`` or ``db_type = ...``, in this order of
    precedence. Every hook finds the value in ``context.options["db_type"]``, parsed as `kind`. `form` is a
    regular expression that the whole text must match. The error does not repeat the text, because it may be a
    secret that was given by mistake. An INTEGER is from 0 to `maximum`, and SECONDS are from 0.001 to
    2,000,000. The engine checks how values combine.

    `verbs` limits the option to some commands; by default, every command about one cluster has it. Set
    `in_file` to False if the option must be given for each run. Set `has_flag` to False if it belongs to the
    machine or must not be in the process list. Set `in_environment` to False if no variable may set it. A
    `secret` value is printed as ``***``; it still has a flag, unless `has_flag` is False.

    Several engines can declare the same option; the value is parsed for the engine that ``--engine`` selects.
    They must agree on whether it is a flag, a list or a single value.

    Return the option from the hook `options`. An option that only your own command has goes into
    `Command.options`, and its value is in `Inputs.settings`.
    """

    name: str
    help: str
    kind: Kind = Kind.TEXT
    default: Value = None
    choices: tuple[str, ...] = ()
    metavar: str = ""
    form: str = ""
    secret: bool = False
    in_file: bool = True
    verbs: tuple[str, ...] = ()
    has_flag: bool = True
    in_environment: bool = True
    #: the commands whose ``--help`` explains the option; the others explain it only in ``--help-all``
    essential_for: tuple[str, ...] = ()
    maximum: int = LARGEST_INTEGER

    @property
    def env(self) -> str:
        """The name of the option's environment variable, such as ``HASTEWARD_DB_TYPE``."""
        return f"HASTEWARD_{self.name.upper()}"

    @property
    def shape(self) -> Kind:
        """What the command line must know before the engine is known: flag, list or single value."""
        return self.kind if self.kind in {Kind.BOOLEAN, Kind.LIST} else Kind.TEXT

    @property
    def problem(self) -> str:
        """Why the declaration is invalid; "" if it is valid."""
        if not _NAME.fullmatch(self.name):
            return (
                f"option {self.name!r} must be named with lower-case letters, digits and single underscores"
            )
        if self.kind not in tuple(Kind):
            return f"the kind of option {self.name!r} must be a hasteward.Kind, not {self.kind!r}"
        if (self.kind is Kind.CHOICE) != bool(self.choices):
            return f"option {self.name!r} must have choices if, and only if, it is of kind CHOICE"
        if self.kind is Kind.CHOICE and self.default is not None and self.default not in self.choices:
            return f"the default of option {self.name!r} is none of its choices"
        return ""
