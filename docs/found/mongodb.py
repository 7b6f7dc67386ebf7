"""A stand-in for MongoDB without data; it needs ``pip install pymongo``.

A replica set begins with its oldest member that is no arbiter, and is a shard while it runs
with ``--shardsvr``.
"""

import hashlib
import hmac
import struct
from base64 import b64encode
from functools import cache

import bson

from kactors.cluster import StandIn

HEADER = struct.Struct("<iiii")  # length, number, number of the request, operation
OP_REPLY, OP_QUERY = 1, 2004
PRIMARY, SECONDARY, ARBITER, DOWN = 1, 2, 7, 8
SALT, ROUNDS = b"salt", 4096


class MongoDB(StandIn):
    """The commands with which Percona's operator manages mongod and mongos."""

    image = "percona/percona-server-mongodb"
    config = None
    balancer = "full"

    async def serve(self, stream):
        received, login = b"", {}
        while data := await stream.receive_some():
            received += data
            while len(received) >= HEADER.size and len(received) >= HEADER.unpack_from(received)[0]:
                length, number, _, operation = HEADER.unpack_from(received)
                body, received = received[HEADER.size : length], received[length:]
                if operation == OP_QUERY:  # flags, a collection, and two numbers come first
                    request = bson.decode(body[body.index(0, 4) + 9 :])
                    operation, start = OP_REPLY, struct.pack("<iqii", 0, 0, 0, 1)
                else:  # OP_MSG: flags and the kind of the section come first
                    request, start = bson.decode(body[5:]), bytes(5)
                reply = self.reply(request.get("$query", request), login)
                body = start + bson.encode({"ok": 1, **reply})
                header = HEADER.pack(HEADER.size + len(body), 0, number, operation)
                await stream.send_all(header + body)

    def reply(self, request, login):
        match next(iter(request)).lower():
            case "ismaster" | "hello":
                mechanisms = ["SCRAM-SHA-256"]
                return {"maxWireVersion": 9, "saslSupportedMechs": mechanisms, **self.role()}
            case "saslstart" | "saslcontinue":
                return self.scram(request["payload"].decode(), login)
            case "buildinfo":
                return {"version": "4.4.3-5"}
            case "find" | "aggregate":
                return {"cursor": {"id": bson.Int64(0), "ns": "admin.none", "firstBatch": []}}
            case "replsetgetconfig":
                return {"config": self.newest_config()}
            case "replsetreconfig":
                for peer in self.replica_set():
                    peer.config = request["replSetReconfig"]
            case "replsetgetstatus":
                states = self.states().items()
                return {"members": [{"name": host, "state": state} for host, state in states]}
            case "listshards":
                shards = (peer for peer in self.peers if "--shardsvr" in peer.arguments)
                return {"shards": [{"_id": peer.set_name} for peer in shards]}
            case "balancerstatus":
                return {"mode": self.balancer}
            case "balancerstart" | "balancerstop" as command:
                self.balancer = "full" if command == "balancerstart" else "off"
        return {}

    def scram(self, message, login):
        """Prove to the client that its password is known (RFC 5802); its own proof is ignored."""
        if message.startswith("n,,"):
            fields = dict(field.split("=", 1) for field in message[3:].split(","))
            answer = f"r={fields['r']}0,s={b64encode(SALT).decode()},i={ROUNDS}"
            login.update(user=fields["n"], messages=f"{message[3:]},{answer}")
        else:
            passwords = {
                user: self.environment.get(name.removesuffix("USER") + "PASSWORD")
                for name, user in self.environment.items()
                if name.endswith("_USER")
            }
            signed = f"{login['messages']},{message.partition(',p=')[0]}".encode()
            signature = hmac.digest(
                server_key(passwords.get(login["user"]) or ""), signed, "sha256"
            )
            answer = f"v={b64encode(signature).decode()}"
        return {"conversationId": 1, "done": answer[0] == "v", "payload": answer.encode()}

    def role(self):
        if not self.set_name:
            return {"ismaster": True, "msg": "isdbgrid"}
        states = self.states()
        if self.host not in states:
            return {"ismaster": False, "isreplicaset": True}
        return {
            "setName": self.set_name,
            "hosts": [host for host, state in states.items() if state != ARBITER],
            "arbiters": [host for host, state in states.items() if state == ARBITER],
            "ismaster": states[self.host] == PRIMARY,
            "secondary": states[self.host] == SECONDARY,
            "arbiterOnly": states[self.host] == ARBITER,
        }

    def states(self):
        """Return the state of each member; the oldest that holds data is the primary."""
        members = {member["host"]: member for member in self.newest_config()["members"]}
        states = dict.fromkeys(members, DOWN)
        for peer in self.replica_set():
            if peer.host in members:
                with_data = SECONDARY if PRIMARY in states.values() else PRIMARY
                states[peer.host] = ARBITER if members[peer.host].get("arbiterOnly") else with_data
        return states

    def newest_config(self):
        peers = self.replica_set()
        members = [{"_id": 0, "host": peer.host} for peer in peers if "arbiter" not in peer.host]
        first = {"_id": self.set_name, "version": 1, "members": members[:1]}
        configs = (peer.config for peer in peers if peer.config)
        return max(configs, key=lambda config: config["version"], default=first)

    def replica_set(self):
        return [peer for peer in self.peers if peer.set_name == self.set_name]

    @property
    def arguments(self):
        return self.pod["spec"]["containers"][0]["args"]

    @property
    def set_name(self):
        names = (word.partition("=")[2] for word in self.arguments if word.startswith("--replSet="))
        return next(names, "")

    @property
    def host(self):
        spec, namespace = self.pod["spec"], self.pod["metadata"]["namespace"]
        return f"{spec['hostname']}.{spec['subdomain']}.{namespace}.svc.cluster.local:27017"


@cache
def server_key(password):
    """Return the key with which a server signs a SCRAM conversation."""
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), SALT, ROUNDS)
    return hmac.digest(salted, b"Server Key", "sha256")
