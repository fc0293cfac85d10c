"""The modules and names that have moved since a release: rows for `hasteward.register_moves`."""

MOVED_NAMES = {"collect.programs": {"installed": "check_installed"}}
