"""Extracts a single table, with its related objects and privileges, from a dump. Pure."""
