"""Scratch servers for restore tests and recoveries: their folders and pods, and their clean-up."""
