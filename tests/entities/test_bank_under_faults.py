"""Under any faults the money adds up, and nothing is doubled, reordered or revived."""

from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from math import inf

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from kactors.actors import Actor, Request, World, handles, message, serves
from kactors.entities import (
    ClusterUnavailable,
    Entity,
    EntityClient,
    OutcomeUnknown,
    Undelivered,
    activation,
    deploy_entities,
    record,
)
from kactors.entities.record import Record
from kactors.faults import (
    At,
    Bounce,
    ClockJump,
    Clog,
    DiskFull,
    Drop,
    FaultPlan,
    For,
    Isolate,
    Messages,
    Pause,
    Point,
    Reboot,
    Until,
    When,
)
from kactors.runtime import move_on_after, open_nursery, sleep
from kactors.testing import KINDS, fault_plans, seeds, sweep
from kactors.testing.mutants import Edit, edited
from tests.entities.notebooks import HOSTS, MEMBERS, Missing
from tests.entities.test_under_faults import SMALL, survivable
from tests.seeds import usually

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("faults_may_miss")]

SECONDS = 4
HOT = "hot"
ACCOUNTS = ("1", "2", HOT)
#: This account refuses all money, which then comes back.
FROZEN = "frozen"
NO_OUTCOME = (ClusterUnavailable, OutcomeUnknown)


@dataclass
class Book:
    """A balance, and the other account and the token of each coin that has left or come."""

    balance: int = 0
    paid: list[tuple[str, str]] = field(default_factory=list)
    received: list[tuple[str, str]] = field(default_factory=list)


@message("tests.bank.pay")
class Pay(Request[None]):
    """Transfers a coin, directly or through a voucher with the token as its id."""

    receiver: str
    token: str
    by_voucher: bool = False


@message("tests.bank.coin")
class Coin:
    """A coin on its way."""

    payer: str
    token: str


@message("tests.bank.fill")
class Fill(Request[None]):
    """Gives a session a state, and takes some time; an account posts it to the session."""

    session: str


@message("tests.bank.get_book")
class GetBook(Request[Book]):
    """Asks for the state of an account."""


class Account(Entity[Book]):
    """Pays by posts, and publishes each payment."""

    @serves
    def pay(self, request: Pay) -> None:
        self.state.balance -= 1
        self.state.paid.append((request.receiver, request.token))
        self.publish(request.token)
        receiver = self.entity(Account, request.receiver)
        if request.by_voucher:
            receiver = self.entity(Voucher, request.token)
        receiver.post(Coin(self.id, request.token))

    @handles
    def receive(self, coin: Coin) -> None:
        self.state.balance += 1
        self.state.received.append((coin.payer, coin.token))
        if self.id == FROZEN:
            raise Missing

    @serves
    def fill(self, request: Fill) -> None:
        self.entity(Session, request.session).post(request)

    @handles
    def take_back(self, _: Undelivered) -> None:
        self.state.balance += 1

    @serves
    def get_book(self, _: GetBook) -> Book:
        return self.state


class Voucher(Entity[int]):
    """Passes a coin on, and deletes itself in the same commit."""

    @handles
    def redeem(self, coin: Coin) -> None:
        self.entity(Account, HOT).post(Coin("voucher", coin.token))
        self.delete_entity()


class Session(Entity[int]):
    """Gets one request, and is deleted by whoever sees the event of that."""

    @serves
    async def fill(self, _: Fill) -> None:
        await sleep(1)
        self.state = self.publish("filled")


class Bank:
    """The operations of all clients, and what they have been told."""

    def __init__(self, world, hosts=HOSTS, members=MEMBERS, **options):
        for name in dict.fromkeys([*hosts, *members]):
            kinds = [Account, Voucher, Session] if name in hosts else []
            deploy_entities(world.add_host(name), kinds, members, **options)
        self.world, self.members, self.tokens = world, members, 0
        self.acknowledged, self.denied, self.deleted = [], [], []
        self.followed, self.sent, self.customers = [], [], {}

    def token(self):
        self.tokens += 1
        return str(self.tokens)

    async def pay(self, client, payer, receiver):
        request = Pay(receiver, self.token(), by_voucher=receiver == "a voucher")
        with suppress(OutcomeUnknown):
            try:
                await client.ref(Account, payer).request(request)
                self.acknowledged.append(request.token)
            except ClusterUnavailable:
                self.denied.append(request.token)

    def send(self, client, count):
        self.sent.append([self.token() for _ in range(count)])
        for token in self.sent[-1]:
            client.ref(Account, HOT).send(Pay("1", token))

    async def follow(self, client):
        self.followed.append(events := [])
        async for event in client.ref(Account, HOT).subscribe(0, timeout=inf):
            events.append(event)  # noqa: PERF401 - it never ends

    async def fill(self, client, session):
        ref = client.ref(Session, session) if int(session) % 3 else client.ref(Account, "2")
        with suppress(*NO_OUTCOME):
            await ref.request(Fill(session), timeout=30)

    async def delete_when_filled(self, client, session):
        # Rows are removed so soon here that the floor may refuse a repeated `Fill` for good.
        with suppress(*NO_OUTCOME), move_on_after(20):
            await anext(client.ref(Session, session).subscribe(0))
            await client.ref(Session, session).delete()
            self.deleted.append(session)

    def has_work_left(self):
        """Look at the replicas, because a request would itself start the couriers."""
        replicas = [
            self.world.hosts[name].system.cells.get("entity-store") for name in self.members
        ]
        leaders = [cell.actor for cell in replicas if cell and cell.actor and cell.actor.leads]
        is_sending = any(host.system.unfinished for host in self.world.hosts.values())
        is_working = any(customer.is_working for customer in self.customers.values())
        if is_sending or is_working or len(leaders) != 1:
            return True
        records = map(Record.decode, leaders[0].machine.data.values())
        return any(one.outbox or one.is_deleted for one in records)

    async def check(self, system):
        for _ in range(120):
            if not self.has_work_left():
                break
            await sleep(1)
        assert not self.has_work_left(), "wrong: posts or deleted rows are left"
        client = EntityClient(system, self.members, timeout=120)
        books = {one: await client.ref(Account, one).request(GetBook()) for one in ACCOUNTS}
        assert sum(book.balance for book in books.values()) == 0, "wrong: the sum of the money"
        for payer in ACCOUNTS:
            for receiver in ACCOUNTS:
                paid = [token for one, token in books[payer].paid if one == receiver]
                received = [token for one, token in books[receiver].received if one == payer]
                assert received == paid, "wrong: posts are lost, doubled or reordered"
        issued = [
            token for book in books.values() for one, token in book.paid if one == "a voucher"
        ]
        redeemed = [token for one, token in books[HOT].received if one == "voucher"]
        assert sorted(issued) == sorted(redeemed), "wrong: vouchers are lost or doubled"
        assert self.acknowledged, "no payment was tested"
        tokens = [token for book in books.values() for _, token in book.paid]
        assert len(tokens) == len(set(tokens)), "wrong: a request is doubled"
        assert set(self.acknowledged) <= set(tokens), "wrong: an acknowledged request is lost"
        assert set(self.denied).isdisjoint(tokens), "wrong: a denied request has taken effect"
        hot = [token for _, token in books[HOT].paid]
        for sent in self.sent:
            applied = [token for token in hot if token in sent]
            assert applied == sorted(applied, key=int), "wrong: sends are reordered"
        for _ in range(60):
            if len(self.followed[-1]) < len(hot):
                await sleep(1)
        assert len(self.followed[-1]) == len(hot), "wrong: events are missing"
        for events in self.followed:
            assert events == list(enumerate(hot, 1))[: len(events)], "wrong: other events"
        deleted = set(self.deleted)
        assert deleted.isdisjoint(await client.ids(Session)), "wrong: one is revived"


@pytest.fixture(autouse=True)
def _forget_early(monkeypatch):
    """Let marks and deleted rows go while the faults last."""
    monkeypatch.setattr(record, "_REMOVAL_MS", 0)
    monkeypatch.setattr(record, "_CHECK_MS", 1000)
    monkeypatch.setattr(activation, "_NEW_MARKS_MAX", -1000)


class Customer(Actor):
    """Follows the hot account, and works until the faults are over, also after a restart."""

    def __init__(self, bank, until, sessions):
        self.bank, self.until, self.sessions = bank, until, sessions
        self.client = EntityClient(self, MEMBERS, timeout=10)

    async def on_start(self):
        self.is_working, self.bank.customers[self.host.name] = True, self
        self.start_soon(self.bank.follow, self.client)
        self.start_soon(self.work)

    async def work(self):
        random, bank, client = self.random("customer"), self.bank, self.client
        async with open_nursery() as tasks:
            while bank.world.time < self.until:
                payer = random.choice(ACCOUNTS)
                receiver = random.choice((*ACCOUNTS, FROZEN, "a voucher"))
                for _ in range(3 if payer == HOT else 1):
                    tasks.start_soon(bank.pay, client, payer, receiver)
                if random.chance(0.1):
                    bank.send(client, 3)
                # One host waits to delete the session that another is about to fill.
                if self.sessions:
                    tasks.start_soon(bank.fill, client, self.sessions.pop())
                else:
                    self.sessions.append(bank.token())
                    self.start_soon(bank.delete_when_filled, client, self.sessions[-1])
                await sleep(random.uniform(0.2, 3))
        self.is_working = False


#: Faults that last until an entity has moved or a row is removed, which few of the usual ones do.
LONG_FAULTS = {
    "lost settlements": lambda _, at: Drop(Messages("entities.settle"), start=at, end=For(3)),
    "lost answers": lambda host, at: Drop(
        Messages(source="*/entities/*:*", target=host), start=at, end=For(4)
    ),
    "a crash": lambda host, at: Bounce(host, start=at, end=For(4)),
    "a pause": lambda host, at: Pause(host, start=at, end=For(10)),
    "late messages": lambda host, at: Clog(host, "*", one_way=True, start=at, end=For(8)),
}


@st.composite
def plans(draw):
    usual = fault_plans([*HOSTS, "client"], kinds=KINDS, seconds=SECONDS, points=True, min_faults=2)
    names = draw(st.lists(st.sampled_from(list(LONG_FAULTS)), min_size=1, max_size=2, unique=True))
    long = [
        LONG_FAULTS[name](draw(st.sampled_from(HOSTS)), At(draw(st.integers(0, 40)) / 10))
        for name in names
    ]
    return survivable(draw(usual)).faults, long


def check_plan(seed, plan):
    usual, long = plan
    with World(seed) as world:
        bank, sessions = Bank(world, **{**SMALL, "active_max": 4}), []
        world.add_host("client")
        world.call("client", lambda system: bank.pay(EntityClient(system, MEMBERS), HOT, "1"))
        for host in world.hosts.values():
            host.deploy(partial(Customer, bank, world.time + SECONDS, sessions), "customer")
        world.inject(FaultPlan([*usual, *long]))
        world.run_for(max(SECONDS, *(one.start.seconds + one.end.seconds for one in long)) + 0.5)
        # The check of a record waits for the clock that was ahead when it was written. All clocks
        # get the same time, because work that the faults have held up still writes records.
        clocks = [host.machine.clock for host in world.hosts.values()]
        future_ns = max(clock.wall_ns() for clock in clocks) + 10**15
        for clock in clocks:
            clock.jump(future_ns - clock.wall_ns())
        # Any other host may still be shutting down for a reboot.
        world.call(world.add_host("auditor").name, bank.check)
        assert not world.given_up


# The nightly run draws new examples for each part. In one test, they would come near the timeout.
@pytest.mark.parametrize("part", range(usually(1, nightly=4)))
@settings(max_examples=usually(3, nightly=500))
@given(seeds(), plans())
def test_the_bank_is_right_under_all_kinds_of_faults(part, seed, plan):
    check_plan(seed, plan)


def test_the_check_allows_for_a_deletion_by_a_fast_clock_after_an_outage():
    faults = (
        ClockJump("d", 3600, start=At(0)),
        DiskFull("c", start=When(Point("delivery", "c")), end=Until(3.64)),
        Reboot("b", start=When(Point("delivery", "b"), occurrence=4), end=Until(1.36)),
    )
    check_plan(328421, (faults, [Isolate("a", start=At(0), end=For(3.32))]))


def sweep_the_bank(**options):
    """Sweep two hosts and their links. One replica is enough, because Raft has its own sweeps."""
    banks = []

    def setup(world):
        banks[:] = [Bank(world, ["a", "b"], ["store"])]
        world.run_for(4)

    async def workload(system):
        [bank], client = banks, EntityClient(system, ["store"])
        system.start_soon(bank.follow, client, name="subscription")
        bank.send(client, 2)
        async with open_nursery() as nursery:
            for receiver in ("1", FROZEN, "a voucher"):
                nursery.start_soon(bank.pay, client, HOT, receiver)
            nursery.start_soon(bank.fill, client, "1")
            nursery.start_soon(bank.delete_when_filled, client, "1")

    async def check(system):
        await banks[0].check(system)

    return sweep(
        setup, workload, check, hosts=["a", "b"], stall=8, settle=1, second_faults=False, **options
    )


@pytest.mark.nightly
def test_the_bank_is_right_in_a_complete_sweep():
    result = sweep_the_bank(max_time=3000)
    assert result.faults_tried == result.faults > 100
    assert not result.unchecked


SAFEGUARDS = {
    "marks": ("activation", "Activation._read_outboxes", "mark is not None and", "False and"),
    "keeping needed marks": (
        "activation",
        "Activation._needed_marks",
        "or posts_up_to",
        "or False and posts_up_to",
    ),
    "the order of an outbox": (
        "draft",
        "Draft.post",
        "(*earlier, Post(self._random.getrandbits(63), body))",
        "(Post(self._random.getrandbits(63), body), *earlier)",
    ),
    "the check of an outbox": ("record", "Record.with_check", "if self.outbox:", "if False:"),
    "stopping at a rejection": (
        "activation",
        "Activation._collect",
        "mark.error or not self.instance.is_usable or",
        "",
    ),
    "the outbox of the deleted": ("record", "Record.deleted", "outbox=self.outbox,", ""),
    "the marks of the deleted": ("record", "Record.deleted", "marks=self.marks,", ""),
    "the horizon of the deleted": (
        "record",
        "Record.deleted",
        "max(self.blank().horizon, now_ms * 1000)",
        "0",
    ),
    "the horizon of the floor": (
        "replicated_store",
        "EntityTables._remove_rows",
        "max(data, row.data)",
        "data",
    ),
    "the version of the floor": (
        "replicated_store",
        "EntityTables._save",
        "self.floor.version",
        "version - 1",
    ),
    "events after the commit": (
        "commits",
        "Commits.stage",
        "self._growth_bytes += growth_bytes",
        "self._region.note_commit(self._key, self.version + 1, self.record)",
    ),
    "refusing later turns": (
        "commits",
        "Commits._fail",
        "reply.refuse(TryAgain(failure.reason))",
        "reply.answer(_)",
    ),
    "the order of sends": ("sends", "Sends._send", "earlier is not None", "False"),
}


def without(safeguard):
    module, *edit = SAFEGUARDS[safeguard]
    return edited(Edit(f"kactors.entities.{module}", *edit))()


#: The faults that some safeguards need, with their starts; the others need lost answers.
NEEDED_BY = {
    "the check of an outbox": {"lost settlements": 2, "a crash": 4},
    "the version of the floor": {"a pause": 0.5},
    "events after the commit": {"late messages": 1.5},
    "refusing later turns": {"late messages": 1.5},
}


@pytest.mark.parametrize("safeguard", SAFEGUARDS)
def test_the_check_objects_without_a_safeguard(safeguard):
    starts, tried = NEEDED_BY.get(safeguard, {"lost answers": 0.2}), []

    def try_each_host():
        for seed, host in enumerate(HOSTS * 15):
            tried[:] = seed, ((), [LONG_FAULTS[name](host, At(starts[name])) for name in starts])
            check_plan(*tried)

    with without(safeguard), pytest.raises(AssertionError, match="wrong: "):
        try_each_host()
    check_plan(*tried)


@pytest.mark.nightly
@pytest.mark.parametrize("safeguard", SAFEGUARDS)
@pytest.mark.filterwarnings("ignore::kactors.faults.UntestedWarning")  # the bug ends it early
def test_random_plans_object_without_a_safeguard(safeguard):
    @settings(
        max_examples=2000, phases=[Phase.generate], derandomize=True, report_multiple_bugs=False
    )
    @given(seeds(), plans())
    def search(seed, plan):
        check_plan(seed, plan)

    with without(safeguard), pytest.raises(AssertionError, match="wrong: "):
        search()
