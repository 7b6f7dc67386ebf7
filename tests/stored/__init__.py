"""Files that the releases have written still open, whole. See README.md."""
