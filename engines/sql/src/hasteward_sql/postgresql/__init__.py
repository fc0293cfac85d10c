"""Dumps and restores PostgreSQL servers.

Roles and databases are dumped as sections, each with a checked digest. They are restored beside the live
databases, and swapped in by renaming.

This package deals with database servers, not with operators. The engine decides which member to use, and
knows what the operator declares.
"""
