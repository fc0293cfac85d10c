"""Repair: gates, execution, rollback, and triage of stopped members.

The journal is in `common`, because a triage reads it too. The step handlers are in the kit for engines.
"""
