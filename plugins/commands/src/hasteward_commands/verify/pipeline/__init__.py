"""Test a backup by restoring it into a scratch server."""
