"""Find out what a logged SQL statement reads and changes."""
