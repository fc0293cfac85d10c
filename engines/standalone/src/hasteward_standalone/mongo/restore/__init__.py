"""Restores MongoDB: loads the archive beside the live collections, replays its oplog there, and swaps."""
