"""A part of the table of kinds."""

ROWS = {
    "deadlock": "finding",
    "file-written-in-c": "gap",
    "host-without-fault": "gap",
    "late-work-untested": "finding",
    "may-not-repeat": "gap",
    "no-faults-in-c": "gap",
    "not-simulated": "gap",
    "program-exited": "finding",
    "real-file-changed": "gap",
    "request-tests-nothing": "gap",
    "run-not-repeated": "gap",
    "seeds-skipped": "warning",
    "simulation-limit": "gap",
    "state-not-compared": "warning",
    "supervisor-gave-up": "finding",
    "test-failed": "finding",
    "test-unfinished": "finding",
    "unhandled-error": "finding",
    "workload-gave-up": "gap",
    "workload-idle": "gap",
}
