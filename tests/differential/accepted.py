"""The differences that cannot sensibly be fixed. docs/programs.md lists them for users."""

#: The generator, a pattern to search for in ``LINE: expected RESULT, got RESULT``, and the reason.
ACCEPTED = [
    ("tasks", r"child\(\).*got !NotSimulated", "child processes are not simulated"),
]
