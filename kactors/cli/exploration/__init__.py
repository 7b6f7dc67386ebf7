"""The commands that explore a simulated cluster, or the dump of a real one."""
