"""What the console knows and what requests may ask for, as plain values. No I/O."""
