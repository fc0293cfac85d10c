"""What restores leave at their target: kept data and skipped objects."""
