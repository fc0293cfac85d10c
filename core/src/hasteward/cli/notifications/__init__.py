"""Describe a command for notifications, and check that they can be delivered."""
