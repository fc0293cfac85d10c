"""What this machine stores about its jobs between runs, and their locks."""
