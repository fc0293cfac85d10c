"""Execute the acts of a repair, record them in its journal, and find interrupted runs."""
