"""The readers of traces, which turn files of any known format into events. Start at `loading`."""
