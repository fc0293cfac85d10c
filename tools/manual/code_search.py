"""Finds every code in the source, also where it is not the code of an error or a warning.

Codes reach the user through constants, tables and helper functions. So every string of the form
``GROUP.NAME`` or ``GROUP-NAME`` counts as a code, if some other code is known to be in that group.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator

from source_index import source_index
from templates import Scope

CODE = re.compile(r"([a-z]+\.)[a-z_0-9]+|([a-z]+-)[a-z-]*[a-z]")
#: names of files, steps and identifiers that look like codes
NOT_CODES = {"files.tar", "galera-uuid", "key.json", "state.bin", "vault.db"}
#: codes that are put together at run time
COMPUTED = {
    "COMMAND.failed",
    "COMMAND.late",
    "COMMAND.missing",
    "health.STATE",
    "vault-not-initialized",
    "vault-other-storage",
}


def find_codes(known: Iterable[str]) -> set[str]:
    """Return the codes of gaps and findings, and all strings in their groups or in those of `known`."""
    declared = {*_first_arguments("Gap"), *_first_arguments("Diagnosis")}
    groups = {_group(name) for name in (*declared, *known)} - {""}
    nodes = (node for module in source_index().modules for node in module.parents)
    strings = {str(node.value) for node in nodes if isinstance(node, ast.Constant)}
    return {string for string in strings if _group(string) in groups} - NOT_CODES | COMPUTED


def _first_arguments(class_name: str) -> Iterator[str]:
    for module, call in source_index().calls(class_name):
        if call.args:
            yield from Scope(module).texts(call.args[0])


def _group(text: str) -> str:
    match = CODE.fullmatch(text)
    return (match[1] or match[2]) if match else ""
