"""Talks to a server through its own client programs: what dumps, restores and recoveries share."""
