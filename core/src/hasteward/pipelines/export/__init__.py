"""Write a snapshot to a file."""
