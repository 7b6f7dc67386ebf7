"""The checks of a run beyond Raft's invariants, and the measure of what it has covered."""
