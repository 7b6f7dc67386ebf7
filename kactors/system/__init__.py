"""The operating system of the real machine: the differences between platforms, and signals."""
