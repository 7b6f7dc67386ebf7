"""Checks whether a release survives the events that every production cluster sees.

A release is a chart, a kustomization or a set of manifests. `check.Check` runs the events, finds
the causes of outages, and verifies a patch for each; ``kactors run PATH`` is its command.

Data flows through `inputs`, `runs`, `diagnosis`, `fixes` and `report`. An *event* has an *impact*
on each workload. A *diagnosis* names a *cause* in one object and event. A *finding* joins the
impacts and diagnoses of one cause in one workload, and a *fix* removes it.
"""

from typing import Final

#: Writes a dump for ``--cluster``. It stands here so that the option's help can show it without
#: importing the check, which is slow.
DUMP_COMMAND: Final = (
    "kubectl get nodes,pods,pv,storageclasses,priorityclasses,runtimeclasses -A -o yaml"
)
