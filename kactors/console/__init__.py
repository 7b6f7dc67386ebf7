"""What users type and read: options, durations, plain text, pages and files of results."""
