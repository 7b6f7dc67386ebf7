"""Bugs of kubelets and proxies."""

from pathlib import Path
from typing import Final

from kactors.scenario.corpus.planted_bugs import Planted
from kactors.testing.mutants import Edit, edited

SCENARIOS: Final = Path(__file__).parent / "scenarios"

PLANTED: Final = (
    Planted(
        id="k8s#28674",
        mechanism="kube-proxy swallows an error while it applies several changes, and its rules "
        "stay as they were.",
        breaks="endpoints: a proxy is behind for good",
        scenario=SCENARIOS / "proxies.py",
        apply=edited(
            Edit(
                "kactors.node.kube_proxy",
                "ServiceTracker.take_changes",
                "for key in dirty}",
                "for key in list(dirty)[:1]}",
            )
        ),
    ),
)
