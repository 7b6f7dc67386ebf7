"""Tests of the tools for users' own actors and transports."""
