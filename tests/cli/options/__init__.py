"""The table of `tests.cli.test_option_effects`, its kinds of rows, and its input files."""
