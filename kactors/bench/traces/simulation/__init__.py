"""The replay of a trace's events, with our scheduler or another one."""
