"""The differences that cannot sensibly be fixed. docs/races.md lists them for users."""

#: The generator, a pattern, and the reason. The pattern is searched for in a text with a line
#: ``LINE: RESULT`` for each earlier result, and then ``LINE: expected RESULT, got RESULT``.
ACCEPTED = [
    ("tasks", r"child\(\).*got !NotSimulated", "child processes are not simulated"),
    (
        "tls",
        (
            r"(s\[\d\]).*: !(BrokenPipe|ConnectionReset|SSLError|SSLEOF).*\n(.*\n)*"
            r".*\1.*expected !(BrokenPipe|ConnectionReset)\w+, got !(BrokenPipe|ConnectionReset)"
        ),
        "after a TLS socket has failed, the alerts that OpenSSL tries to send cannot be counted",
    ),
    (
        "grpcio",
        r"\('stream_\w+'.*: expected .*Locally cancelled.*, got .*!AioRpcError[^\n]*$",
        "grpc.aio may cancel a call that fails while its iterator of requests is read",
    ),
]
