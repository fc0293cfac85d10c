"""Repair: gates, execution, rollback, and triage of stopped members.

The journal and the step handlers are in `hasteward.kit`, because engines use them too.
"""
