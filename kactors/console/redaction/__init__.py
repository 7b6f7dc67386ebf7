"""The one step that keeps secrets out of all that is printed, or written for sharing (ADR 66).

`passwords` and `logins` recognize secrets by the syntax around them, `redactor` finds known values
in any spelling, and `known` has those of this process. `documents` applies both without damage to
JSON, XML or HTML. Nothing here imports more than the standard library.
"""
