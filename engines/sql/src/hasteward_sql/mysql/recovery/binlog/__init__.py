"""Read the binary logs, and decode their events."""
