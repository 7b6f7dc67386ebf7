"""Tests of the manifests of other tools."""
