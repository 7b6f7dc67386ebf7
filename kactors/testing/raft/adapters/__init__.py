"""Adapters: the interface of an implementation under test, its traits, and ways to connect it."""
