"""Selects what is restored, checks it against the server, and makes the plan."""
