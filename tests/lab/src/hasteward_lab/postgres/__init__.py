"""An emulation of CloudNativePG: operator, instance manager and their objects."""
