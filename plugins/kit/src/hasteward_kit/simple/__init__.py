"""`SimpleEngine`: an engine that is made of a few shell commands, on the ordinary hooks."""
