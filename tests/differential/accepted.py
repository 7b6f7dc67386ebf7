"""The differences that cannot sensibly be fixed. docs/races.md lists them for users."""

#: The generator, a pattern to search for in ``LINE: expected RESULT, got RESULT``, and the reason.
ACCEPTED = [
    ("tasks", r"child\(\).*got !NotSimulated", "child processes are not simulated"),
    (
        "tls",
        r"s\[.*expected !(BrokenPipe|ConnectionReset)\w+, got !(BrokenPipe|ConnectionReset)",
        "only the last error of OpenSSL's calls on a broken connection is known",
    ),
]
