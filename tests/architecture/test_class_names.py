"""In core and its plugins, the name of a class has one meaning."""

from __future__ import annotations

import ast
from collections import defaultdict

import pytest

#: Both classes were released under the name, so neither can give it up.
PUBLIC = {
    "Answer": ["cli/command.py", "kit/processes/answers.py"],
    "BrokenData": ["app/output/promises.py", "engines/request.py"],  # in the JSON Schemas
    "RepairRequest": ["domain/repair.py", "repair/request.py"],
    "Result": ["app/output/document.py", "testing/streams.py"],
    "World": ["app/world.py", "testing/world.py"],
}


@pytest.mark.always
def test_only_public_classes_share_a_name(sources: list[tuple[str, str, ast.Module]]) -> None:
    places = defaultdict(list)
    for place, _text, tree in sources:
        for node in tree.body:
            if isinstance(node, ast.ClassDef) and place.startswith(("core/", "plugins/")):
                places[node.name].append(place.partition("/src/")[2].partition("/")[2])

    assert {name: files for name, files in places.items() if len(files) > 1} == PUBLIC
