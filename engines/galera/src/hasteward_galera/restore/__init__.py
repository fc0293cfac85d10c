"""Restores into a running cluster: loads beside the live schemas, compares on every member, then swaps.

Galera replicates a RENAME in total order, so every member swaps at the same position of its history. Before
that, the checksums of the loaded tables are compared on every member; no client writes to them yet.
"""
