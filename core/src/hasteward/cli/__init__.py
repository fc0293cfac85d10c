"""The command line: parse it, resolve the settings, run a plugin's command, and print."""
