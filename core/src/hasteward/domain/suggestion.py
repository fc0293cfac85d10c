"""Suggested commands as values, and the hints that contain them. Pure.

A hint or a remedy is a `str`, and JSON shows it as one. The types here are strings that also know their
parts, so nobody has to find a command in a sentence, or a flag in a command::

    Suggestion("triage", cluster.flags, deep=True)
    Suggestion("restore", snapshot=snapshot.short_id, table=names, as_="copy")
    Hint("to get it back: ", Suggestion("undo", arguments=[run]), "   (asks first)")
    ShellCommand("chmod", "600", path)
    kubectl(f"describe pod {name} -n {cluster.namespace}")

``+``, `with_flags`, `Hint.of_lines` and `Hint.splitlines` keep the parts. An f-string and
``str.join`` give plain text.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import Any, Self

from hasteward.domain.quoting import shell_word

#: the flags that suggested commands spell with one letter
_SHORT_FLAGS = {
    "all_namespaces": "-A",
    "cluster": "-c",
    "engine": "-e",
    "file": "-o",
    "instance": "-i",
    "namespace": "-n",
}
#: Their value is optional, so it is joined to them by ``=``.
_JOINED_FLAGS = {"--deep"}
#: words that stand for something to fill in, unless they are in quotes
PLACEHOLDER = re.compile(
    r"(?:^|[\s/=])(?:N|ID|RUN|NAME|NAMESPACE:NAME|PATH|PREFIX|FILE|DIR|URL|<[^>]+>|\.\.\.|…)(?=[\s/.,]|$)"
)
#: how text that is no part of a command begins after it, and ends before it
_AFTER_COMMAND = re.compile(r"$|[\n;,]| {3}[(#]")
_BEFORE_COMMAND = re.compile(r"(?:^|[\n:;,]) *\Z")
_SHELL_WORD = re.compile(r"""(?:[^\s'"\\]|\\.|'[^']*'|"(?:[^"\\]|\\.)*")+""", re.DOTALL)


class Syntax(str):
    """A word for the shell itself, such as ``&&``, or one that is quoted already. It is printed as it is."""

    __slots__ = ()


class Placeholder(Syntax):
    """A word that the user has to replace, such as ``FILE``."""

    __slots__ = ()


def quoted(word: str) -> str:
    """Quote a word for the shell, and so that no reader takes it for a placeholder or the end of a clause."""
    if isinstance(word, Syntax):
        return word
    safe = shlex.quote(word) if word.isprintable() else shell_word(word)
    is_ambiguous = PLACEHOLDER.search(word) or word.endswith((",", ":"))
    return f"'{word}'" if safe == word and is_ambiguous else safe


def shell_words(line: str) -> list[str]:
    """Split a line of the shell into words. One that `quoted` would spell differently stays as it is."""
    words = []
    for spelling in _SHELL_WORD.findall(line):
        (word,) = shlex.split(spelling)
        words.append(word if spelling in {quoted(word), shlex.quote(word)} else Syntax(spelling))
    return words


def _word(value: object) -> str:
    """Return a value as a word. A string keeps its type, which may say how to print it."""
    return value if isinstance(value, str) else str(value)


@dataclass(frozen=True, slots=True)
class Flag:
    """A flag as it is spelled, such as ``-c`` or ``--table``, with its value if it takes one."""

    name: str
    value: str | None = None

    @property
    def words(self) -> tuple[str, ...]:
        """The flag's words on a command line, not quoted."""
        if self.value is None:
            return (self.name,)
        looks_like_flag = self.name.startswith("--") and self.value.startswith("-") and self.value != "-"
        if self.name in _JOINED_FLAGS or looks_like_flag:
            return (f"{self.name}={self.value}",)
        return (self.name, self.value)


class Flags(str):  # noqa: SLOT000 (a str cannot have slots for its attributes)
    """Flags of a hasteward command, in order. As text, they are quoted for the shell.

    Each of `groups` is a `Flag`, other `Flags`, or flags that were stored as text. Each of `settings` is
    named after its flag, as in ``dry_run=True`` or ``as_="copy"``. None and False give no flag, and a list
    gives one for each item.
    """

    items: tuple[Flag, ...]

    def __new__(cls, *groups: Flag | str, **settings: object) -> Self:
        """Collect the flags, and render their text."""
        items = [flag for group in groups for flag in _flags_in(group)]
        items += [flag for name, value in settings.items() for flag in _flags_for(name, value)]
        flags = super().__new__(cls, " ".join(quoted(word) for flag in items for word in flag.words))
        flags.items = tuple(items)
        return flags

    @classmethod
    def of_words(cls, words: Iterable[str]) -> Self:
        """Pair each flag in `words` with the word that follows it, unless that is a flag too."""
        items: list[Flag] = []
        for word in words:
            if items and items[-1].value is None and not word.startswith("-"):
                items.append(Flag(items.pop().name, word))
            elif word.startswith("--") and "=" in word and not isinstance(word, Syntax):
                items.append(Flag(*word.split("=", 1)))
            else:
                items.append(Flag(word))
        return cls(*items)

    @property
    def words(self) -> list[str]:
        """The words on a command line, not quoted."""
        return [word for flag in self.items for word in flag.words]

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), self.items


def _flags_in(group: Flag | str) -> tuple[Flag, ...]:
    if isinstance(group, Flag):
        return (group,)
    return (group if isinstance(group, Flags) else Flags.of_words(shell_words(group))).items


def _flags_for(setting: str, value: object) -> list[Flag]:
    name = _SHORT_FLAGS.get(setting, f"--{setting.removesuffix('_').replace('_', '-')}")
    if value is None or isinstance(value, bool):
        return [Flag(name)] if value else []
    return [Flag(name, _word(item)) for item in (value if isinstance(value, list | tuple) else [value])]


class Hint(str):  # noqa: SLOT000 (as for `Flags`)
    """Sentences with commands in them. Its text is the `parts`, joined as they are."""

    #: each is a `CommandHint`, or plain text
    parts: tuple[str, ...]

    def __new__(cls, *parts: str) -> Self:
        """Join the parts. Those of another hint become parts of this one."""
        hint = super().__new__(cls, "".join(parts))
        hint.parts = tuple(_flattened(parts))
        return hint

    @staticmethod
    def of_lines(lines: Iterable[str], separator: str = "\n") -> str:
        """Join lines as ``str.join`` does, but keep their commands, and leave out the empty ones."""
        return _joined([part for line in lines if line for part in (separator, line)][1:])

    def splitlines(self, keepends: bool = False) -> list[str]:
        """Return the lines as hints. A line break in a name does not split its command."""
        lines: list[list[str]] = [[]]
        for part in self.parts:
            first, *others = [part] if isinstance(part, CommandHint) else part.split("\n")
            lines[-1].append(first)
            for text in others:
                lines[-1].append("\n" if keepends else "")
                lines.append([text])
        hints = [_joined(line) for line in lines]
        return hints if hints[-1] else hints[:-1]

    def __add__(self, other: str) -> Hint:
        return _concatenated(self, other)

    def __radd__(self, other: str) -> Hint:
        return _concatenated(other, self)

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), self.parts


class Advised(Hint):
    """A text that names a `cause`, and then gives advice. An alert shows the two apart."""

    cause: str
    _advice: str

    def __new__(cls, cause: str, advice: str) -> Self:
        """Join the two."""
        text = super().__new__(cls, cause, "; ", advice)
        text.cause = cause
        text._advice = advice
        return text

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.cause, self._advice)


def _concatenated(left: str, right: str) -> Hint:
    """Add two texts. If one continues a command of the other, as a flag would, the sum is plain text."""
    ends_with_command = bool(commands_in(left)) and isinstance(Hint(left).parts[-1], CommandHint)
    starts_with_command = bool(commands_in(right)) and isinstance(Hint(right).parts[0], CommandHint)
    continues_left = ends_with_command and not _AFTER_COMMAND.match(right)
    continues_right = starts_with_command and not _BEFORE_COMMAND.search(left)
    return Hint(f"{left}{right}") if continues_left or continues_right else Hint(left, right)


def _joined(parts: Iterable[str]) -> str:
    """Join parts to a hint. If they are just one command, that command is the hint."""
    hint = Hint(*parts)
    return hint.parts[0] if len(hint.parts) == 1 and isinstance(hint.parts[0], CommandHint) else hint


def _flattened(parts: Iterable[str]) -> list[str]:
    """Return the commands in `parts`, and the text between them, of which each stretch is one part."""
    flat: list[str] = []
    for part in parts:
        for piece in part.parts if isinstance(part, Hint) else [str(part)]:
            if flat and not isinstance(piece, CommandHint) and not isinstance(flat[-1], CommandHint):
                flat[-1] += piece
            elif piece:
                flat.append(piece)
    return flat


class CommandHint(Hint):
    """A hint that is one command: a `Suggestion` or a `ShellCommand`."""

    #: the program and its arguments, not quoted
    words: tuple[str, ...]

    def __new__(cls, *words: object) -> Self:
        """Render the words for the shell."""
        texts = tuple(map(_word, words))
        command = str.__new__(cls, " ".join(map(quoted, texts)))
        command.words = texts
        return command

    @property
    def parts(self) -> tuple[str, ...]:  # type: ignore[override]  # an attribute would be a cycle
        """The command itself."""
        return (self,)

    @property
    def is_ready(self) -> bool:
        """Whether it can be pasted, which it cannot while a word is still to be filled in."""
        return not any(isinstance(word, Placeholder) for word in self.words)

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), self.words


class ShellCommand(CommandHint):
    """A command of another program, word by word. Those of ``kubectl`` get the run's context."""

    @classmethod
    def chain(cls, *commands: str) -> Self:
        """Return a command that runs each of `commands` once the one before it has succeeded."""
        return cls(*shell_words(" && ".join(commands)))


def kubectl(arguments: str) -> ShellCommand:
    """Return a command of kubectl. Write `arguments` as in a shell; Kubernetes names need no quotes."""
    return ShellCommand("kubectl", *shell_words(arguments))


class Suggestion(CommandHint):
    """A command of hasteward: a verb and its settings. When it is printed, it gets what its run knows.

    `groups` and `settings` are as for `Flags`. `arguments` are the verb's own, such as the run to undo.
    `passed` are words that the verb hands to another program; they stand last, after ``--``.
    """

    verb: str
    arguments: tuple[str, ...]
    flags: Flags
    passed: tuple[str, ...]

    def __new__(
        cls,
        verb: str,
        /,
        *groups: Flag | str,
        arguments: Iterable[object] = (),
        passed: Iterable[object] = (),
        **settings: object,
    ) -> Self:
        """Put the command's words in order."""
        flags = Flags(*groups, **settings)
        leading = tuple(map(_word, arguments))
        trailing = tuple(map(_word, passed))
        if any(argument.startswith("-") for argument in leading):  # they would be taken for flags
            leading, trailing = (), (*leading, *trailing)
        end = ("--", *trailing) if trailing else ()
        command = super().__new__(cls, "hasteward", *verb.split(), *leading, *flags.words, *end)
        command.verb = verb
        command.arguments = leading
        command.flags = flags
        command.passed = trailing
        return command

    def with_flags(self, *groups: Flag | str, **settings: object) -> Suggestion:
        """Return the command with more flags."""
        return self.replacing_flags(self.flags, *groups, Flags(**settings))

    def replacing_flags(self, *groups: Flag | str) -> Suggestion:
        """Return the command with these flags in place of its own."""
        return type(self)(self.verb, *groups, arguments=self.arguments, passed=self.passed)

    def without(self, *names: str) -> Suggestion:
        """Return the command without the flags that are spelled as one of `names`."""
        return self.replacing_flags(*(flag for flag in self.flags.items if flag.name not in names))

    def has(self, *names: str) -> bool:
        """Return whether the command has a flag that is spelled as one of `names`."""
        return any(flag.name.partition("=")[0] in names for flag in self.flags.items)

    def values(self, *names: str) -> list[str]:
        """Return the values of the flags that are spelled as one of `names`."""
        return [flag.value for flag in self.flags.items if flag.name in names and flag.value is not None]

    def __reduce__(self) -> tuple[Any, ...]:
        return partial(type(self), arguments=self.arguments, passed=self.passed), (self.verb, self.flags)


class WholeSuggestion(Suggestion):
    """A suggestion that gets no flags of its run, because it may be about another cluster or repository."""


def with_flags(command: str, /, *groups: Flag | str, **settings: object) -> str:
    """Return a command with more flags, as for `Flags`. Plain text, as a plugin may give it, stays text."""
    added = Flags(*groups, **settings)
    if isinstance(command, Suggestion):
        return command.with_flags(added)
    if isinstance(command, ShellCommand):
        return ShellCommand(*command.words, *added.words)
    return f"{command} {added}".strip()


def commands_in(hint: str) -> list[CommandHint]:
    """Return the commands in a hint. Plain text has none."""
    return [part for part in Hint(hint).parts if isinstance(part, CommandHint)]


def suggestions_in(hint: str, *verbs: str) -> list[Suggestion]:
    """Return the commands of hasteward in a hint; with `verbs`, only those that have one of them."""
    suggestions = [command for command in commands_in(hint) if isinstance(command, Suggestion)]
    return [suggestion for suggestion in suggestions if not verbs or suggestion.verb in verbs]


def names_command(hint: str, verb: str) -> bool:
    """Return whether a hint suggests `verb`, as a value or in the plain text of a third-party engine."""
    return any(
        part.verb == verb if isinstance(part, Suggestion) else f"hasteward {verb} " in part
        for part in Hint(hint).parts
    )


def begins_with_command(hint: str, *words: str) -> bool:
    """Return whether a hint begins with a command that begins with `words`, as a value or in plain text."""
    first, *_ = Hint(hint).parts or [""]
    if isinstance(first, CommandHint):
        return first.words[: len(words)] == words
    return first.startswith(" ".join(words) + " ")


def with_commands(hint: str, change: Callable[[CommandHint], str]) -> str:
    """Return the hint with `change` applied to each of its commands."""
    if isinstance(hint, CommandHint):
        return change(hint)
    return Hint(*(change(part) if isinstance(part, CommandHint) else part for part in Hint(hint).parts))
