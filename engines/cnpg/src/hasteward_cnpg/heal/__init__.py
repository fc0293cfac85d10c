"""Performs the steps of a repair.

Each step checks the current state before it destroys anything, and can be repeated.
"""
