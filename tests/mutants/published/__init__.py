"""Published bugs of Raft libraries, as a corpus of their own."""
