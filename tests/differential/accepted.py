"""The differences that cannot sensibly be fixed. docs/races.md lists them for users."""

#: The generator, a pattern to search for in ``LINE: expected RESULT, got RESULT``, and the reason.
ACCEPTED = [
    ("tasks", r"child\(\).*got !NotSimulated", "child processes are not simulated"),
    (
        "tls",
        r"(recv|recv_into|read)\(.*expected !BrokenPipeError32, got !ConnectionResetError104",
        "OpenSSL's failed writes of an alert within one read count as one",
    ),
]
