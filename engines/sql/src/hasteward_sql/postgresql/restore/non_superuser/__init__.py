"""Adapts a restore to a login that is not a superuser, as on managed services."""
