"""Records scenarios on a real Kubernetes cluster, and compares the simulation with them.

docs/results/fidelity.md has the method, and ``python -m tools.real_cluster --help`` the commands.
"""
