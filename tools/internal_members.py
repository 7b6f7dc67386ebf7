"""The members of public classes that the reference of the Python API leaves out.

A member is internal if only kactors itself has a reason to use it. It cannot get a leading
underscore if other modules of kactors call it. A member that users call or override does not
belong here.
"""

import pkgutil
from functools import cache
from typing import Final

#: A class -> its internal methods, properties and attributes, which holds for its subclasses too.
#: ``__init__`` stands for the constructor of a class whose objects users only receive.
INTERNAL: Final = {
    "actors:PendingReply": "__init__ payload stop",
    "actors:RestartCondition": "after",
    "actors:StreamReader": """__init__ heard heard_at was_accepted unconfirmed ask_for_word
        on_envelope on_heartbeat on_life_over on_round on_retry on_lost""",
    "actors:StreamWriter": """__init__ scope heard between unconfirmed welcome end fail on_credit
        on_resend on_break on_round ending announced repeat on_retry""",
    "actors:System": """__init__ cells kept_down outgoing large_answers silent run
        silence forget note activity life_begins life_ends processes fetches family
        shutdown_deadline on_shutdown unfinished is_ending start_in earlier_lives pending""",
    "actors:Timer": "__init__ run",
    "actors:World": "on_end services fault_checks host_name",
    "actors:WorldHost": "__init__ on_program deployment_numbers needs_shutdown is_shutting_down",
    "actors.world_host:Machine": "boot start",
    "programs:Program": """process executable spares unnoticed assertions ended_at_start on_start
        on_exit changed_variables may_exit has_process is_stopping key provide hints limits sync
        live stop warn_of_replaced_files""",
    "programs.files.host_files:HostFiles": """now_ns owns root content_of restore forget report real
        shares refresh scan touch report_writes_without_points make_directory names_on_either_side
        adopt created apply of date_changes differs claim_for_removal names collect_garbage state_of
        adopt_changes resolve claim_tree claim date_shared limits attempts executables handover
        shared_files readers file_of_process mirror""",
    "runtime:Clock": "__init__ local_ns true_ns_of",
    "runtime:GuestRun": "__init__ main finish",
    "runtime:Nursery": "call",
    "faults:At": "ns",
    "faults:Fault": "key injected_into resolved rules rule change",
    "faults:FaultPlan": "injected_into of_hosts parts complement milder",
    "faults:For": "ns",
    "faults.injector:Injector": "arm replace_unarmed heal_begun next_ns unhealed_since_ns outgrown",
    "faults:Until": "ns",
    "faults:When": "delay_ns",
    "replication:Replica": """send_to_member role_changed applied ticked on_raft_messages
        on_compare_at on_state_hash on_ask_founding on_open_session on_submit on_query
        on_list_members on_add_member on_remove_member""",
    "replication:Wal": "__init__",
    "cluster:CustomController": "plans",
    "cluster:CustomPlugin": "make",
    "cluster:DataDirectory": "containers_of node groups prepare write_settings add_nodes",
    "cluster:NodeArrays": "__init__ of",
    "cluster:NodeInfo": "__init__ add remove clone",
    "cluster:PodInfo": "assigned_to",
    "cluster:SimulatedCluster": "check_programs",
    "cluster:Topology": "detail_name each_node knobs_of",
    "cluster:Traffic": "__init__ now begin end decided_s record",
    "client:Client": "__init__ session revisions",
    "client:ResourceClient": "__init__ nobody_serves",
    "client:SharedInformer": "replace apply",
    "client:SharedInformerFactory": "entries",
    "scenario:Always": "applies",
    "scenario:Calls": "target service_key fitted_to",
    "scenario:Eventually": "is_late",
    "scenario:History": "__init__",
    "scenario:Listers": "runs_at",
    "scenario.runner.outcome:Outcome": """finding_of fault_evidence with_warnings beginning_with
        acceptance""",
    "scenario:Pending": "pending_pods",
    "scenario:Scenario": "image_paths",
    "scenario:View": "__init__",
    "scenario:Watchers": "runs_at",
    "scenario:Writers": "runs_at padded",
    "operators:Found": "shares_setting is_same_bug",
    "bench:GpuScorePlugin": "attach_gpus",
    "bench:Inflation": "resource_in",
    "bench:Settings": "config_for with_plugins open_gates registry",
    "testing:Model": "name_of",
    "testing.raft:ClassRaft": "random",
    "testing.raft:Hunt": "add merge",
    "testing.raft:Scope": "aims limit prepare",
}


@cache
def internal_members() -> dict[type, list[str]]:
    """Return the table `INTERNAL` with the classes themselves as keys."""
    return {
        pkgutil.resolve_name(f"kactors.{path}"): names.split() for path, names in INTERNAL.items()
    }


def internal_members_of(owner: type) -> set[str]:
    """Return the names of the internal members of a class, including those of its bases."""
    return {name for base in owner.__mro__ for name in internal_members().get(base, ())}
