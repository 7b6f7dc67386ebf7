"""An actor framework that runs the same code in a deterministic simulation or in real time.

Subclass `Actor`, mark its handlers with `handles`, `serves` or `streams`, and deploy it on a host
of a `World` (simulated) or a `LiveWorld` (real time). Actors communicate only by messages.

This package holds the runtime of all actors, and the two worlds to run them in. It does not depend
on any particular actor. In the order of reading:

* `actor`, `handlers`, `request`, `reply_types`, `reference`: the classes and decorators to write a
  component with;
* `system`, `outgoing`, `sender`, `receiver`, `peers`: the actors of one life of a host, and how
  their messages are sent and received;
* `cell`, `supervision`, `life`, `mailbox`, `dispatch`, `pending_reply`: the supervised actor, and
  each of its lives;
* `family`, `watching`, `timer`: the children, watches and timers of a life;
* `resting`, `ending`: idle lives without tasks, and the reports of a life's end;
* `turns`: serial actors, and cycles of requests between them;
* `stream_writer`, `stream_reader`, `stream_table`: streams;
* `large_messages`: messages that are too large for one envelope;
* `system_messages`: questions about a host's actors, and reports on those that have ended;
* `logs`, `supervisor_log`, `observation`: log records, and the hook for metrics and traces;
* `asyncio_use`: an event loop for actors that need one;
* `world`, `live_world`, `shutdown`: hosts with actors, simulated and real, and their orderly end.
"""

from kactors.actors.actor import Actor as Actor
from kactors.actors.errors import ActorError as ActorError
from kactors.actors.errors import ActorFailedError as ActorFailedError
from kactors.actors.errors import ActorStoppedError as ActorStoppedError
from kactors.actors.errors import AddressError as AddressError
from kactors.actors.errors import AnswerGoneError as AnswerGoneError
from kactors.actors.errors import AnswerTooLargeError as AnswerTooLargeError
from kactors.actors.errors import DeadlineExceededError as DeadlineExceededError
from kactors.actors.errors import GaveUpError as GaveUpError
from kactors.actors.errors import HandlerError as HandlerError
from kactors.actors.errors import KilledError as KilledError
from kactors.actors.errors import LifeOverError as LifeOverError
from kactors.actors.errors import MailboxFullError as MailboxFullError
from kactors.actors.errors import MessageTooLargeError as MessageTooLargeError
from kactors.actors.errors import NameTakenError as NameTakenError
from kactors.actors.errors import NoSuchActorError as NoSuchActorError
from kactors.actors.errors import NotAliveError as NotAliveError
from kactors.actors.errors import NotRunningError as NotRunningError
from kactors.actors.errors import OverloadedError as OverloadedError
from kactors.actors.errors import PolicyError as PolicyError
from kactors.actors.errors import ReplyTypeWarning as ReplyTypeWarning
from kactors.actors.errors import RequestCycleError as RequestCycleError
from kactors.actors.errors import RequestError as RequestError
from kactors.actors.errors import StreamBrokenError as StreamBrokenError
from kactors.actors.errors import UnhandledError as UnhandledError
from kactors.actors.errors import UnreadableAnswerError as UnreadableAnswerError
from kactors.actors.errors import UnreadableError as UnreadableError
from kactors.actors.handlers import handles as handles
from kactors.actors.handlers import serves as serves
from kactors.actors.handlers import serves_later as serves_later
from kactors.actors.handlers import streams as streams
from kactors.actors.mailbox import MailboxPolicy as MailboxPolicy
from kactors.actors.mailbox import WhenFull as WhenFull
from kactors.actors.observation import Exchange as Exchange
from kactors.actors.pending_reply import PendingReply as PendingReply
from kactors.actors.reference import Ref as Ref
from kactors.actors.request import Request as Request
from kactors.actors.request import StreamRequest as StreamRequest
from kactors.actors.stream_reader import StreamReader as StreamReader
from kactors.actors.stream_writer import StreamTiming as StreamTiming
from kactors.actors.stream_writer import StreamWriter as StreamWriter
from kactors.actors.supervision import RestartCondition as RestartCondition
from kactors.actors.supervision import RestartPolicy as RestartPolicy
from kactors.actors.system import System as System
from kactors.actors.system_messages import ActorReport as ActorReport
from kactors.actors.system_messages import DeadLetter as DeadLetter
from kactors.actors.system_messages import Inspect as Inspect
from kactors.actors.system_messages import SystemReport as SystemReport
from kactors.actors.timer import Timer as Timer
from kactors.actors.world_host import WorldHost as WorldHost
from kactors.interpreter.exports import declare_exports
from kactors.transport.envelope import Address as Address
lazy from kactors.actors.live_world import LiveWorld as LiveWorld
lazy from kactors.actors.world import World as World
lazy from kactors.wire import decode as decode
lazy from kactors.wire import encode as encode
lazy from kactors.wire import message as message
lazy from kactors.wire import remote_error as remote_error

declare_exports(globals())
