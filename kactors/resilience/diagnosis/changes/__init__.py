"""Compares a release with the old one, which shows what the cluster and the images are like.

The simulated cluster is made to fit whatever a release asks for. The old release has worked, so
what it asked for exists. Everything beyond that is a new assumption, which may be a mistake.
"""
