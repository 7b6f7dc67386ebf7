"""The part of a campaign that injects faults into the runs of an operator."""
