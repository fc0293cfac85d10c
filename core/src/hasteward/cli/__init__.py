"""The command line: parse it, resolve the settings, run a command of `builtin` or a plugin, and print."""
