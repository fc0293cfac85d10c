"""Dumps a server section by section.

Each section's digest is computed where the client programs run, and no file is written there.

Each database is consistent in itself, but two databases are dumped at different moments. The sections in
their order replay with plain psql.
"""
