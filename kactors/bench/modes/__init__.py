"""The modes that run and measure a workload: ``algorithm``, ``end-to-end`` and ``live``."""
