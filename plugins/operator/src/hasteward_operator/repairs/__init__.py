"""What repairs have achieved, and why they were refused. Pure."""
