"""Saves the files of a member whose server is stopped, as one tar, before anything overwrites them.

The manifest's catalog has::

    {"member", "image", "bytes": on disk, "position": "UUID:SEQNO", "" if unknown,
     "doubt": why no server starts on the files, or ""}

`hasteward_galera.extract` turns a capture into a dump.
"""
