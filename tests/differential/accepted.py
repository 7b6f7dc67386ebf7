"""The differences that cannot sensibly be fixed. docs/reference/races.md lists them for users."""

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
        "one_host",
        (
            r"(s\[\d\])\.shutdown\(socket\.SHUT_(WR|RDWR)\).*\n(.*\n)*"
            r"\1\.send\(.*expected !BrokenPipeError32, got !OSError107"
        ),
        "versions of Linux differ in the error of a Unix socket that is shut down and unconnected",
    ),
    (
        "one_host",
        (
            r"(s\[\d\]).*: !ConnectionRefusedError111\n(.*\n)*"
            r"\1\.shutdown\(socket\.SHUT_(WR|RDWR)\).*\n(.*\n)*"
            r"\1\.send(all|msg)\(.*expected !BrokenPipeError32, got !OSError107"
        ),
        "versions of Linux differ in the error of a pair's end that is shut down and disconnected",
    ),
    (
        "one_host",
        (
            r"(s\[\d\]).*: !ConnectionRefusedError111\n(.*\n)*"
            r"os\.write\(\1.*expected !(OSError107|BrokenPipeError32), got !NotSimulated"
        ),
        "os.write refuses a datagram socket, also the end of a pair that Linux has disconnected",
    ),
    (
        "files",
        r"os\.symlink\('d', .*\n(.*\n)*os\.utime.*expected \(None, 7\.0\), got \(None, ",
        "a folder of the machine keeps its times",
    ),
    (
        "grpcio",
        r"'stream_.*: expected .*(Locally cancelled|error from Core).*, got .*!AioRpcError.*$",
        "grpc.aio may lose the status of a call that fails while its requests are written",
    ),
]
