"""The descriptions of a failure and of a hunt, as text, JSON and diagrams."""
