"""The commands that run chaos scenarios, and that repeat, shrink and explain failures."""
