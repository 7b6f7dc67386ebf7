"""The real machine: the differences between platforms, signals, and the bytes of users' files."""
