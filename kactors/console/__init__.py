"""The input and output of users: options, durations, plain text, pages and files of results."""
