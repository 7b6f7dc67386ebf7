"""How an implementation is put under test: its interface, its promises, and adapters for it."""
