"""In core and its plugins, the name of a class has one meaning."""

from __future__ import annotations

import ast
from collections import defaultdict

import pytest

#: Both classes were released under the name, so neither can give it up.
PUBLIC = {
    "Answer": ["hasteward/cli/command.py", "hasteward_kit/processes/answers.py"],
    # in the JSON Schemas
    "BrokenData": ["hasteward_commands/engines/request.py", "hasteward_monitoring/promises.py"],
    "RepairRequest": ["hasteward/domain/repair.py", "hasteward_commands/repair/request.py"],
    "Result": ["hasteward/app/output/document.py", "hasteward_testing/streams.py"],
    "World": ["hasteward/app/world.py", "hasteward_testing/world.py"],
}


@pytest.mark.always
def test_only_public_classes_share_a_name(sources: list[tuple[str, str, ast.Module]]) -> None:
    places = defaultdict(list)
    for place, _text, tree in sources:
        for node in tree.body:
            if isinstance(node, ast.ClassDef) and place.startswith(("core/", "plugins/")):
                places[node.name].append(place.partition("/src/")[2])

    assert {name: files for name, files in places.items() if len(files) > 1} == PUBLIC
