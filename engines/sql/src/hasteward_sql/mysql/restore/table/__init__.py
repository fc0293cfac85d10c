"""What the restore of a single table needs: its triggers, keys and grants, or the replacement of its rows."""
