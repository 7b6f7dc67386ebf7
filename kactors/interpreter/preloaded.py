"""Calls `preload` when it is imported, because a fork server can only be told to import."""

from kactors.interpreter.preloading import preload

preload()
