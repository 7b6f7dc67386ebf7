"""The commands that test Raft, replicated stores and other protocols."""
