"""The commands that test operators and controllers."""
