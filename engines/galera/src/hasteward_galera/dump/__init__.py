"""Dumps the least loaded Synced member, and records its position before and after.

The member is not desynced for it: a killed run would leave it so, and a dump in one transaction does not
block writes.
"""
