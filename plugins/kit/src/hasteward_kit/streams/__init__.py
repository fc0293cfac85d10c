"""The shell scripts around a stream, and how its sections are joined. Pure: no process, no socket."""
