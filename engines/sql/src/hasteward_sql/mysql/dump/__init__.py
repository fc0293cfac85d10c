"""Dumps a server section by section, and takes stock of what a dump contains."""
