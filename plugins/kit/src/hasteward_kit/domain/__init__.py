"""Rules that engines share, without I/O or a clock."""
