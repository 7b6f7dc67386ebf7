"""Chat rooms. A room needs no state of its own, because its lines are its events."""

from kactors.actors import Request, message, serves
from kactors.entities import Entity


@message("chat.say")
class Say(Request[int]):
    text: str


class Room(Entity[None]):
    @serves
    def say(self, request: Say) -> int:
        return self.publish(request.text)
