"""Save the logs of a database, and recover it to a point in time."""
