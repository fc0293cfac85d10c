"""Rules about saved logs, without I/O or a clock."""
