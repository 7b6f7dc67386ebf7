"""Records of a run: a digest, a trace, the comparison of two runs, and the verdict.

This layer does not depend on the types of worlds, hosts or messages.
"""
