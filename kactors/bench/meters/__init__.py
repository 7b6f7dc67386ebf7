"""The meters that run and measure a workload: ``algorithm``, ``end-to-end`` and ``live``."""
