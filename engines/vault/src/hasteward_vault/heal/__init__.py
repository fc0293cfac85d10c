"""Performs the steps of a repair. Each checks the current state before it destroys anything, and can be
repeated.
"""
