"""The options, the output and the frame that several commands have in common."""
