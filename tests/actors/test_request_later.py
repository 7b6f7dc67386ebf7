"""Requests that no task waits for."""

from kactors.actors import Actor, Address, World
from kactors.actors.errors import RequestError
from kactors.actors.handlers import serves_later
from kactors.actors.pending_reply import PendingReply
from kactors.actors.request import Request
from kactors.wire import message


@message("test.later.double")
class Double(Request["Doubled"]):
    """Ask for twice a number."""

    number: int


@message("test.later.doubled")
class Doubled:
    """Twice the number."""

    number: int


class Doubler(Actor):
    """Doubles what is not negative, and never answers to 13."""

    @serves_later
    def double(self, request: Double, reply: PendingReply[Doubled]) -> None:
        """Answer, unless it is 13."""
        if request.number != 13:
            reply.answer(Doubled(2 * request.number))


class Caller(Actor):
    """Asks at its start."""

    def __init__(self, target: Address, *numbers: int) -> None:
        self.target = target
        self.numbers = numbers
        self.answers: list[object] = []

    async def on_start(self) -> None:
        """Ask everything, and withdraw what is asked about 13."""
        for number in self.numbers:
            asked = self.request_later(self.target, Double(number), self.answers.append)
            if number == 13:
                self.withdraw(asked)


def test_answers_and_errors_reach_the_function_and_nothing_is_left() -> None:
    with World(1) as world:
        callers = [
            Caller(Address("b", "doubler"), 1, 13, 2),
            Caller(Address("b", "nobody"), 1),
            Caller(Address("a", "doubler"), 3),
        ]
        world.add_host("b").deploy(Doubler, "doubler")
        host = world.add_host("a")
        host.deploy(Doubler, "doubler")
        for number, caller in enumerate(callers):
            host.deploy(lambda caller=caller: caller, f"caller{number}")
        world.run_for(1.0)
        assert callers[0].answers == [Doubled(2), Doubled(4)]
        assert [isinstance(answer, RequestError) for answer in callers[1].answers] == [True]
        assert callers[2].answers == [Doubled(6)]
        assert host.system.pending == 0
