"""Fault injection for a running lab: processes, network and files, each with its undo."""
