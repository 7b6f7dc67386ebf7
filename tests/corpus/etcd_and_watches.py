"""Bugs of etcd and of the path from it to watchers."""

from pathlib import Path
from typing import Final

from kactors.scenario.corpus.planted_bugs import Planted
from kactors.testing.mutants import Edit, edited

SCENARIOS: Final = Path(__file__).parent / "scenarios"

PLANTED: Final = (
    Planted(
        id="etcd#14370",
        mechanism="A member answers before the write is durable. A power failure takes the write "
        "back, and its revision is given out again.",
        breaks="store agreement: members disagree",
        scenario=SCENARIOS / "power_loss.py",
        apply=edited(
            Edit(
                "kactors.replication.storage",
                "ReplicaStorage.write",
                "if must_sync:",
                "if installed:",
            )
        ),
    ),
    Planted(
        id="etcd#17529",
        mechanism="A slow watcher whose position was compacted continues after the gap instead of "
        "getting an error.",
        breaks="watch caches: a watch cache differs from what happened",
        scenario=SCENARIOS / "held_watch.py",
        apply=edited(
            Edit(
                "kactors.etcd.mvcc.watchers",
                "Watcher.poll",
                "return self._compacted(mvcc.compacted)",
                "self.next_revision = mvcc.compacted + 1; return None",
            )
        ),
    ),
    Planted(
        id="etcd#20418",
        mechanism="A member serves a linearizable read before it has applied everything up to the "
        "read index.",
        breaks="linearizability: the history of the API is not linearizable",
        scenario=SCENARIOS / "busy_store.py",
        apply=edited(
            Edit(
                "kactors.replication.reads",
                "Reads.release",
                "if index > applied_index:",
                "if False:",
            )
        ),
    ),
    Planted(
        id="k8s#55587",
        mechanism="An informer keeps an object for good whose deletion it missed while its watch "
        "was broken: the new list does not remove it.",
        breaks="informers: an informer differs for good",
        scenario=SCENARIOS / "missed_deletion.py",
        apply=edited(
            Edit(
                "kactors.client.informer",
                "SharedInformer.replace",
                "if key not in by_key:",
                "if not by_key:",
            )
        ),
    ),
)
