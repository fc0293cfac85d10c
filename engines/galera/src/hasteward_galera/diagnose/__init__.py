"""Builds the triage report: findings with their evidence and a command that helps. Pure."""
