"""Generated programs, each run really and in simulation; `harness` explains how."""
