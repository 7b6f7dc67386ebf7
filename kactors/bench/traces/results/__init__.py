"""The figures of a trace and of its replays, and their comparison."""
