"""Inspects and rewrites the statements of a dump on their way to the server."""
