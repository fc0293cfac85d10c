"""Read and merge kubeconfig files as kubectl does. Fast to import.

The official Python library merges them differently: of two current contexts it takes the last. A repair could
then work on another cluster than kubectl shows.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from hasteward.domain.errors import InvalidInput
from hasteward.domain.text import NotText, text_of

DEFAULT = "~/.kube/config"
_MAX_DEPTH = 100
_TRUE = frozenset({"true", "yes", "on", "y"})


@dataclass(frozen=True, slots=True)
class KubeconfigEntry:
    """A cluster, user or context, and the file that contains it."""

    kind: str
    name: str
    body: dict[str, Any]
    file: Path

    def text(self, key: str) -> str:
        """Return the value of `key` as text, or "" if it is missing. Raise InvalidInput if it is no
        scalar.
        """
        value = self.body.get(key)
        if isinstance(value, dict | list):
            raise kubeconfig_error(self.file, f"{key} of {self} is not text")
        return "" if value is None else str(value)

    def flag(self, key: str) -> bool:
        """Return whether `key` is set to one of YAML's words for true."""
        return self.text(key).lower() in _TRUE

    def path(self, key: str) -> Path | None:
        """Return the path in `key`, resolved against the kubeconfig's folder; None if it is not set."""
        value = self.text(key)
        if not value:
            return None
        return self.file.absolute().parent / value

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


@dataclass(slots=True)
class MergedKubeconfig:
    """The merged files. The first entry with a name counts, and the first current context."""

    current: str = ""
    contexts: dict[str, KubeconfigEntry] = field(default_factory=dict)
    clusters: dict[str, KubeconfigEntry] = field(default_factory=dict)
    users: dict[str, KubeconfigEntry] = field(default_factory=dict)


def files(paths: str) -> list[Path]:
    """Return the existing files in a colon-separated list such as KUBECONFIG."""
    candidates = [Path(path).expanduser() for path in paths.split(os.pathsep) if path]
    return [path for path in candidates if not is_missing(path)]


def is_missing(path: Path) -> bool:
    """Return whether there is certainly no such file.

    `Path.exists` also denies a file in a closed directory, and the next file may name another cluster.
    """
    try:
        path.stat()
    except OSError as error:
        return isinstance(error, FileNotFoundError | NotADirectoryError)
    return False


def is_configured() -> bool:
    """Return whether this machine has any Kubernetes configuration, working or not."""
    if os.environ.get("KUBECONFIG") or os.environ.get("KUBERNETES_SERVICE_HOST"):
        return True
    return os.path.lexists(os.path.expanduser(DEFAULT))  # noqa: PTH111 (may have no home)


def read(paths: Iterable[Path]) -> MergedKubeconfig:
    """Read and merge the files. Raises InvalidInput, without quoting their content."""
    merged = MergedKubeconfig()
    for file in paths:
        content = parse_kubeconfig(file, read_text(file))
        merged.current = merged.current or str(content.get("current-context") or "")
        for kind, entries in (
            ("context", merged.contexts),
            ("cluster", merged.clusters),
            ("user", merged.users),
        ):
            for name, body in _entries(file, content, kind):
                entries.setdefault(name, KubeconfigEntry(kind, name, body, file))
    return merged


def select_context(merged: MergedKubeconfig, paths: str, context: str | None) -> KubeconfigEntry:
    """Return the named context, or by default the current context. Raise InvalidInput if it is missing."""
    known = f"there are: {', '.join(sorted(merged.contexts)) or 'none'}"
    name = context or merged.current
    if not name:
        raise InvalidInput(
            f"kubeconfig {paths} has no current context",
            hint=f"give --context; {known}",
            code="kubeconfig.context",
        )
    if name not in merged.contexts:
        raise InvalidInput(f"kubeconfig {paths} has no context {name}", hint=known, code="kubeconfig.context")
    return merged.contexts[name]


def kubeconfig_error(where: object, why: str) -> InvalidInput:
    """Return the error for a kubeconfig that cannot be used."""
    return InvalidInput(f"kubeconfig {where} cannot be used: {why}", code="kubeconfig.broken")


def _entries(file: Path, content: dict[str, Any], kind: str) -> Iterable[tuple[str, dict[str, Any]]]:
    """Yield the name and body of each context, cluster or user. Refuse malformed and duplicate entries."""
    rows = content.get(f"{kind}s") or []
    if not isinstance(rows, list):
        raise kubeconfig_error(file, f"{kind}s is not a list")
    seen = set()
    for row in rows:
        if not isinstance(row, dict) or "name" not in row:
            raise kubeconfig_error(file, f"it has a {kind} without 'name'")
        name, body = str(row["name"]), row.get(kind) or {}
        if not isinstance(body, dict):
            raise kubeconfig_error(file, f"{kind} {name} is not a mapping")
        if name in seen:
            raise kubeconfig_error(file, f"it has two {kind}s called {name}")
        seen.add(name)
        yield name, body


def parse_kubeconfig(file: Path, text: str) -> dict[str, Any]:
    """Parse a kubeconfig in JSON or YAML. Raises InvalidInput, without quoting the text, which has
    secrets.
    """
    if text.lstrip().startswith("{"):
        # JSON may be indented with tabs, which YAML does not allow
        try:
            return _require_mapping(file, json.loads(text))
        except ValueError, RecursionError:
            pass
    import yaml

    base: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)

    class Loader(base):  # type: ignore[misc]  # one of two
        """Parses all scalars as text, as kubectl does: a context may be called `on` or `1.10`."""

    Loader.yaml_implicit_resolvers = {}
    for first_character, resolvers in base.yaml_implicit_resolvers.items():
        Loader.yaml_implicit_resolvers[first_character] = [
            (tag, pattern) for tag, pattern in resolvers if tag.endswith((":null", ":merge"))
        ]
    try:
        _require_shallow(file, yaml.parse(text, Loader=Loader))
        return _require_mapping(file, yaml.load(text, Loader=Loader))  # noqa: S506 - a safe one
    except yaml.YAMLError as error:
        raise kubeconfig_error(file, _describe_yaml_error(text, error)) from None


def _require_shallow(file: Path, events: Iterable[object]) -> None:
    """Raise InvalidInput if the YAML is nested too deeply.

    The library builds a document by recursion in C, so a very deep document would crash the process.
    """
    import yaml

    depth = 0
    for event in events:
        if isinstance(event, yaml.CollectionStartEvent):
            depth += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            depth -= 1
        if depth > _MAX_DEPTH:
            raise kubeconfig_error(file, "it is nested too deeply")


def _require_mapping(file: Path, value: object) -> dict[str, Any]:
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise kubeconfig_error(file, "it is not a mapping")
    return value


def _describe_yaml_error(text: str, error: Exception) -> str:
    """Say where the YAML is invalid. The library's message would quote the file, which contains keys."""
    mark = getattr(error, "problem_mark", None)
    if mark is None:
        return "it holds a character that YAML does not allow"
    lines = text.splitlines()
    for number in (mark.line, mark.line - 1):
        if not 0 <= number < len(lines):
            continue
        line = lines[number]
        indent = line[: -len(line.lstrip())]
        if "\t" in indent:
            return f"line {number + 1} is not YAML: it is indented with a tab, where only blanks may be"
    return f"line {mark.line + 1} is not YAML"


def read_text(file: Path) -> str:
    """Read the text of a kubeconfig, in any encoding that kubectl accepts. Raises InvalidInput."""
    try:
        return text_of(file.read_bytes())
    except OSError as error:
        raise kubeconfig_error(file, str(error.strerror)) from error
    except NotText as error:
        raise kubeconfig_error(file, f"line {error.line} is not text in UTF-8") from None


def default_namespace(kubeconfig: Path | None, context: str | None) -> str:
    """Return the namespace of the selected context; "" if it has none or the files cannot be read."""
    paths = str(kubeconfig) if kubeconfig else os.environ.get("KUBECONFIG") or DEFAULT
    try:
        merged = read(files(paths))
        return select_context(merged, paths, context).text("namespace")
    except InvalidInput:
        return ""
