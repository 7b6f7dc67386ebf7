"""The commands that start a live cluster and work with it."""
