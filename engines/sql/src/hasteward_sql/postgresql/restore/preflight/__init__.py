"""Selects what is restored, and checks it against the server before the plan is shown."""
