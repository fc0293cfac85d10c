"""What status, notifications and the alarm learn about the jobs."""
