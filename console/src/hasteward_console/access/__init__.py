"""Logins, roles, and the checks that every request has to pass."""
