"""Which saved data a restore takes, and what it passes over. `point.find_recovery_point` decides that."""
