"""Saves the files of a member whose server is stopped, as one tar, before anything overwrites them.

A logical dump needs a running server; the files contain every commit up to the end of valid WAL without one.
The tar is read in the member's own container under a fence, or in a helper pod on its volumes. Links are
followed, so that WAL and tablespaces on other volumes are included, and a missing volume makes it fail. The
state of the files is compared before and after: if it changed, nothing is saved.

The tar starts with a file of ours, `pgdata.NOTE`, that describes it. The manifest's catalog has the same
content::

    {"member", "image": "" when not known, "major": text or "", "tablespaces": {OID: LOCATION},
     "bytes": on disk, "control": {"system_id", "state", "timeline", "checkpoint", "redo"} | null,
     "end": {"timeline", "lsn", "history": [{"timeline", "lsn"}, ...]} | null,
     "doubt": why recovery may fail, or ""}
"""
