"""The sockets of programs, on the simulated network."""
