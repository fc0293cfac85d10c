"""What restores leave at their target: their history, kept data and skipped objects."""
