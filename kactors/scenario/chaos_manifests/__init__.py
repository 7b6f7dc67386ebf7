"""Converts manifests of Chaos Mesh and Litmus to fault plans.

The modules translate kinds, selectors and schedules. Fields without an equivalent in
`kactors.faults` are reported and ignored; `fields` lists all of them.
"""

from kactors.scenario.chaos_manifests.reader import ChaosPlan as ChaosPlan
from kactors.scenario.chaos_manifests.reader import read_chaos_manifests as read_chaos_manifests
from kactors.scenario.chaos_manifests.reader import read_fault_file as read_fault_file
from kactors.scenario.chaos_manifests.values import InvalidManifest as InvalidManifest
