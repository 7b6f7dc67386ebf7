"""Bugs of the scheduler and of leader election."""

from pathlib import Path
from typing import Final

from kactors.scenario.corpus.planted_bugs import Planted
from kactors.testing.mutants import Edit, edited

SCENARIOS: Final = Path(__file__).parent / "scenarios"
ELECTION: Final = "kactors.client.leader_election"

PLANTED: Final = (
    Planted(
        id="k8s#137308",
        mechanism="A scheduler that takes over has not seen its predecessor's last bindings, and "
        "gives away resources that are in use.",
        breaks="over-commit: a node is over-committed",
        scenario=SCENARIOS / "full_nodes.py",
        apply=edited(
            Edit(
                "kactors.scheduler.scheduler",
                "Scheduler._changed",
                "now_ns = current_time_ns()\n",
                "now_ns = current_time_ns()\n"
                "    bound = new is not None and 'nodeName' in new['spec']\n"
                "    if kind == 'pods' and bound and not self.leading: return\n",
            )
        ),
    ),
    Planted(
        id="k8s#56261",
        mechanism="The scheduler does not learn that a node was deleted, and keeps placing pods "
        "there.",
        breaks="goal: all is up elsewhere",
        scenario=SCENARIOS / "node_removed.py",
        apply=edited(
            Edit(
                "kactors.scheduler.scheduler",
                "_Handler.on_delete",
                "del final_state_unknown\n",
                "del final_state_unknown\n    if self.kind == 'nodes': return\n",
            )
        ),
    ),
    Planted(
        id="k8s#125761",
        mechanism="Leader election compares the wall clock with the time in the Lease, so a "
        "standby whose clock was set forward leads, too.",
        breaks="goal: nothing has two leaders",
        scenario=SCENARIOS / "who_leads.py",
        apply=edited(
            Edit(
                ELECTION,
                "LeaderElector._is_valid",
                "return now < self._observed_at + duration",
                "from kactors.api.meta import parse_time\n"
                "    renewed = parse_time(self._observed['spec']['renewTime'])\n"
                "    return current_host().clock.wall_ns() < renewed + duration * 1_000_000_000",
            )
        ),
    ),
    Planted(
        id="k8s#23731",
        mechanism="A leader that cannot renew its Lease never learns that it has stopped leading.",
        breaks="goal: nothing has two leaders",
        scenario=SCENARIOS / "busy_week.py",
        apply=edited(
            Edit(
                ELECTION,
                "LeaderElector._keep_lease",
                "while await self._renew():",
                "while await self._renew() or True:",
            ),
        ),
    ),
)
