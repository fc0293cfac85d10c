"""Takes out of a copy all that `facts.reach` lists, and says how to put it back. Pure."""
