"""Accounts that pay each other. Each one opens with a balance of 1,000."""

from dataclasses import dataclass

from kactors.actors import Request, handles, message, remote_error, serves
from kactors.entities import Entity, Undelivered


@message("bank.transfer")
class Transfer(Request[int]):
    to: str
    amount: int


@message("bank.credit")
class Credit:
    amount: int


@message("bank.balance")
class Balance(Request[int]): ...


@remote_error("bank.overdrawn")
class Overdrawn(Exception):
    available: int


@dataclass
class Funds:
    balance: int = 1000


class Account(Entity[Funds]):
    @serves
    def transfer(self, request: Transfer) -> int:
        if request.amount > self.state.balance:
            raise Overdrawn(self.state.balance)
        self.state.balance -= request.amount
        self.entity(Account, request.to).post(Credit(request.amount))
        return self.state.balance

    @handles
    def credit(self, credit: Credit) -> None:
        self.state.balance += credit.amount

    @handles
    def refund(self, undelivered: Undelivered) -> None:
        self.state.balance += undelivered.message.amount

    @serves
    def balance(self, _: Balance) -> int:
        return self.state.balance
