"""Each field of each valid reply is deleted, added to or corrupted, and judged as by Maelstrom.

The expected verdicts follow its ``process.clj`` and ``net.clj`` for the envelope, ``db.clj`` for
``init``, ``client.clj`` for replies and errors, and the schemas in ``workload/``.
"""

import json
import re
from contextlib import suppress
from copy import deepcopy
from functools import partial, reduce
from itertools import count
from operator import getitem

import pytest

from kactors.runtime import sleep_forever
from kactors.testing.maelstrom.messages import NodeFailed
from kactors.testing.maelstrom.process import NodeProcess
from kactors.testing.maelstrom.run import run_test
from kactors.testing.maelstrom.settings import Settings

ANY = object
LIST = list | None
PAIRS = {"msgs": dict, "msgs.*": LIST, "msgs.*.*": 2, "msgs.*.*.0": int, "msgs.*.*.1": ANY}
STEPS = {"txn": LIST, "txn.*": 3, "txn.*.0": (), "txn.*.1": ANY, "txn.*.2": ANY, "txn.*.2.*": ANY}
#: By workload and request, what the reply may have at each path: a type, a list of so many items,
#: or for ``()`` only what a correct node answers.
SCHEMAS = {
    ("echo", "echo"): {"echo": ANY},
    ("unique-ids", "generate"): {"id": ANY},
    ("broadcast", "topology"): {},
    ("broadcast", "broadcast"): {},
    ("broadcast", "read"): {"messages": LIST, "messages.*": ANY},
    ("g-set", "add"): {},
    ("g-set", "read"): {"value": LIST, "value.*": ANY},
    ("g-counter", "add"): {},
    ("g-counter", "read"): {"value": int},
    ("pn-counter", "add"): {},
    ("pn-counter", "read"): {"value": int},
    ("lin-kv", "read"): {"value": ANY},
    ("lin-kv", "write"): {},
    ("lin-kv", "cas"): {},
    ("kafka", "send"): {"offset": int},
    ("kafka", "poll"): PAIRS,
    ("kafka", "commit_offsets"): {},
    ("kafka", "list_committed_offsets"): {"offsets": dict, "offsets.*": int},
    ("txn-list-append", "txn"): STEPS,
    ("txn-rw-register", "txn"): STEPS,
}
DELETED = "deleted"
#: With this seed, each request succeeds and some reply has each nested part.
SEED = 1


class CorrectNode(NodeProcess):
    """A cluster of one, in this process; ``change`` gets each request's type and its reply."""

    def __init__(self, workload, change, *arguments):
        super().__init__(*arguments)
        self._workload, self._change = workload, change
        self._store, self._added, self._committed = {}, [], {}

    def _start(self):
        """Do nothing: there is no program."""

    async def run(self):
        await sleep_forever()

    def write(self, line):
        request = json.loads(line)
        asked = request["body"]
        body = {"type": f"{asked['type']}_ok", "in_reply_to": asked["msg_id"], "msg_id": 7}
        reply = {"src": "n0", "dest": request["src"], "id": 7, "body": body | self._fields(asked)}
        line = json.dumps(self._change(asked["type"], deepcopy(reply)))
        self._host.spawn(self._print, line)

    async def _print(self, line):
        with suppress(NodeFailed):  # it is recorded, and ends the run
            self.on_line(line)

    def _fields(self, asked):
        store, added = self._store, self._added
        match asked:
            case {"echo": text}:
                return {"echo": text}
            case {"type": "generate"}:
                return {"id": asked["msg_id"]}
            case {"message": value} | {"element": value} | {"delta": value}:
                added.append(value)
            case {"type": "read" | "cas", "key": key} if key not in store:
                return {"type": "error", "code": 20}
            case {"key": key, "from": old} if store[key] != old:
                return {"type": "error", "code": 22}
            case {"key": key, "value": value} | {"key": key, "to": value}:
                store[key] = value
            case {"type": "read", "key": key}:
                return {"value": store[key]}
            case {"type": "read"}:
                whole = {"broadcast": {"messages": added}, "g-set": {"value": added}}
                return whole.get(self._workload, {"value": sum(added)})
            case {"txn": steps}:
                return {"txn": [self._step(*step) for step in steps]}
        return self._log_fields(asked)

    def _log_fields(self, asked):
        match asked:
            case {"key": key, "msg": value}:
                log = self._store.setdefault(key, [])
                log.append([len(log), value])
                return {"offset": len(log) - 1}
            case {"type": "poll", "offsets": offsets}:
                return {"msgs": {key: self._store.get(key, [])[at:] for key, at in offsets.items()}}
            case {"offsets": offsets}:
                self._committed |= offsets
            case {"keys": _}:
                return {"offsets": self._committed}
        return {}

    def _step(self, kind, key, value):
        if kind == "r":
            return [kind, key, self._store.get(key)]
        self._store[key] = value if kind == "w" else [*self._store.get(key, ()), value]
        return [kind, key, value]


@pytest.fixture
def outcome_of(tmp_path, monkeypatch):
    """Return a function that tests a node whose replies are changed."""

    def run(workload, change):
        cluster = "kactors.testing.maelstrom.cluster"
        monkeypatch.setattr(f"{cluster}.why_no_tracer", str)
        monkeypatch.setattr(f"{cluster}.TracedProcess", partial(CorrectNode, workload, change))
        sizes = {"node_count": 1, "concurrency": 1, "key_count": 1, "time_limit": 6.0}
        return run_test(
            Settings(workload=workload, command=(), folder=tmp_path, seed=SEED, **sizes)
        )

    return run


def paths_in(value, path=()):
    """Yield the path of each part of a value; of a long list, only those of three items."""
    if isinstance(value, dict | list):
        for step in value if isinstance(value, dict) else range(min(3, len(value))):
            yield (*path, step)
            yield from paths_in(value[step], (*path, step))


def at(value, path):
    return reduce(getitem, path, value)


def corruptions(value):
    """Return a value of each kind that differs from this one, and the deletion."""
    alike = [float(value), str(value)] if type(value) is int else [0.5, "x"]
    others = [DELETED, None, True, 999, *alike, [], {}]
    return [other for other in others if repr(other) != repr(value)]


def changed(reply, path, new):
    """Return a reply with another value at a path, which may be a new one."""
    reply = deepcopy(reply)
    parent, step = at(reply, path[:-1]), path[-1]
    if new == DELETED:
        del parent[step]
    elif isinstance(parent, list):
        parent[step : step + 1] = [new]
    else:
        parent[step] = new
    return reply


def mutations(body):
    """Yield each path in a body with each wrong value, and further items for each container."""
    for path in ((), *paths_in(body)):
        value = at(body, path)
        if path:
            yield from ((path, new) for new in corruptions(value))
        if isinstance(value, dict | list):
            further = "extra" if isinstance(value, dict) else len(value)
            yield from (((*path, further), new) for new in (999, "x"))


def rule_at(schema, path):
    dotted = ".".join(map(str, path))
    rules = {"type": (), "msg_id": int, **schema}
    return next((rules[key] for key in rules if re.fullmatch(key.replace("*", r"\w+"), dotted)), ())


def fits(rule, value):
    if isinstance(rule, int):
        return isinstance(value, list) and len(value) == rule
    return isinstance(value, rule) and not (rule is int and isinstance(value, bool))


def malformed_part(workload, schema, body, path, new):
    """Return words for the part of a changed body that its schema rejects; empty if it fits."""
    field = f"the field {path[0]!r}"
    if len(path) == 1 and new == DELETED:
        return "" if path == ("msg_id",) else f"{field} is missing"
    if path == ("extra",):
        return f"{field} is not allowed"
    rule, outer = rule_at(schema, path), rule_at(schema, path[:-1])
    if workload == "txn-list-append" and path[2:] == (2,) and body["txn"][path[1]][0] == "r":
        rule = LIST
    if isinstance(outer, int) and not fits(outer, at(body, path[:-1])):
        path = path[:-1]
    elif new == DELETED or fits(rule, new):
        return ""
    steps = "".join(f"[{step!r}]" for step in path[1:])
    return f"{field}{steps and ' at '}{steps} is {at(body, path)!r}, and must be"


def richest_reply(outcome_of, workload, kind):
    """Return the number and the body of the successful reply that has the deepest parts."""
    bodies = []

    def record(asked, reply):
        if asked == kind:
            bodies.append(reply["body"])
        return reply

    assert outcome_of(workload, record).problems == ()
    answers = [(number, body) for number, body in enumerate(bodies) if body["type"] != "error"]
    return max(answers, key=lambda pair: max(map(len, paths_in(pair[1]))))


def changing(kind, number, path, new):
    """Return a change of one reply to the requests of a type."""
    numbers = count()
    return lambda asked, reply: (
        changed(reply, path, new) if asked == kind and next(numbers) == number else reply
    )


def texts_of(outcome):
    return "\n".join((*outcome.problems, *(event.error or "" for event in outcome.events)))


def ignoring(new):
    return f"ignored, since the field 'in_reply_to' is {'missing' if new == DELETED else repr(new)}"


@pytest.mark.slow
@pytest.mark.parametrize(("workload", "kind"), SCHEMAS)
def test_a_reply_is_malformed_where_its_schema_rejects_it(outcome_of, workload, kind):
    schema = SCHEMAS[workload, kind]
    number, body = richest_reply(outcome_of, workload, kind)
    deepest = max((key.count(".") + 1 for key in schema), default=1)
    assert max(map(len, paths_in(body))) == deepest - (workload == "txn-rw-register")

    for path, new in mutations(body):
        outcome = outcome_of(workload, changing(kind, number, ("body", *path), new))

        codes, problems = {one.code for one in outcome.problems}, "\n".join(outcome.problems)
        if path == ("in_reply_to",):
            assert ignoring(new) in texts_of(outcome)
            # It is a timeout, which only these two forbid. It may have been the only success.
            assert bool(codes - {"operation-never-succeeded"}) == (kind in {"echo", "topology"})
        elif part := malformed_part(workload, schema, changed(body, path, new), path, new):
            assert codes == {"node-not-ready" if kind == "topology" else "protocol-violated"}, part
            assert part in problems
        elif path == ("msg_id",) or kind == "generate":
            assert not codes, (path, new)
        elif rule_at(schema, path) is ANY and new not in (DELETED, None):
            # It fits the schema, but no client has sent it.
            assert repr(new) in problems, (path, new)
        elif new == DELETED or rule_at(schema, path) is not ANY:
            assert "Maelstrom accepts only" not in problems, (path, new)


@pytest.mark.parametrize("field", ["type", "in_reply_to", "msg_id", "extra"])
def test_init_needs_only_its_type_and_the_id_of_its_request(outcome_of, field):
    values = [999] if field == "extra" else corruptions(1)
    for new in values:
        outcome = outcome_of("echo", changing("init", 0, ("body", field), new))

        if field in {"msg_id", "extra"}:
            assert outcome.problems == ()
        else:
            assert outcome.violation.id == "node-not-ready:init"
            assert f"{field!r} is {'missing' if new == DELETED else repr(new)}" in outcome.violation


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["init", "echo"])
@pytest.mark.parametrize("field", ["src", "dest", "body", "id", "extra"])
def test_an_envelope_has_known_names_a_body_and_at_most_an_id(outcome_of, kind, field):
    for new in [999] if field == "extra" else [*corruptions(7), "c99", "n1"]:
        outcome = outcome_of("echo", changing(kind, 0, (field,), new))

        if field == "id" and new in (DELETED, 999):
            assert outcome.problems == ()
        elif (field, new) == ("body", {}):
            assert ignoring(DELETED) in outcome.violation
        elif field == "dest" and new in ("7", "c99", "n1"):
            assert f"a message to {new!r}, and there is none" in outcome.violation
        else:
            found = (
                "not allowed" if field == "extra" else "missing" if new == DELETED else repr(new)
            )
            assert outcome.violation.code == "protocol-violated"
            assert f"{field!r} is {found}" in outcome.violation


@pytest.mark.parametrize("source", ["lin-kv", "c1"])
def test_a_message_may_name_any_source_that_exists(outcome_of, source):
    assert outcome_of("echo", changing("echo", 0, ("src",), source)).problems == ()


def test_an_error_may_have_any_fields_and_is_definite_only_with_a_known_code(outcome_of):
    error = {"code": 11, "text": "busy"}
    for path, new in mutations(error):
        body = {"type": "error", "in_reply_to": 1, **changed(error, path, new)}

        outcome = outcome_of("unique-ids", changing("generate", 0, ("body",), body))

        end = outcome.events[1]
        assert outcome.problems == ()
        assert end.type == ("info" if path == ("code",) else "fail")
        if path == ("code",) and new != 999:
            assert f"'code' is {'missing' if new == DELETED else repr(new)}" in end.error
