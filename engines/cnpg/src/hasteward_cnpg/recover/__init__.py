"""Point-in-time recovery, and the period that it can reach."""
