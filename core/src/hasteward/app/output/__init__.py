"""The machine-readable output of a run: results, events, the report and the termination message."""
