"""Records scenarios on a real Kubernetes cluster, and compares the simulation with them.

docs/fidelity.md describes the method, and ``python -m tools.real_cluster --help`` the commands.
"""
