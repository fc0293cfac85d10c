"""The built-in observers: programs that the user configured, and URLs."""
