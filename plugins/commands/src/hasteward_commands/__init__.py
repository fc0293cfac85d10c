"""The commands of hasteward. Each folder is a plugin, on the hooks that every other plugin has."""
