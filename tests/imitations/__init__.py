"""Imitations of the machines that users have, on Linux."""
