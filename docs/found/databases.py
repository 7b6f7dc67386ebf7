"""Stand-ins for four databases, with the answers that their operators need to scale them."""

from kactors.cluster import StandIn
from kactors.runtime import sleep


class ManagedCassandra(StandIn):
    """The management API of cass-operator's image, which starts Cassandra on request."""

    image = "datastax/cassandra-mgmtapi-3_11_7"
    started = False

    def answer(self, call):
        self.started |= call.path == "/api/v0/lifecycle/start"
        if call.path == "/api/v0/metadata/endpoints":
            return {"entity": [peer.endpoint() for peer in self.peers if peer.started]}
        return 200 if self.started or call.path == "/api/v0/probes/liveness" else 500

    def endpoint(self):
        name = self.pod["metadata"]["name"]
        return {"HOST_ID": name, "RPC_ADDRESS": self.ip, "IS_ALIVE": "true", "STATUS": "NORMAL"}


class Cassandra(StandIn):
    """Jolokia in a Cassandra node that has one keyspace in the data center dc1."""

    image = "cassandra"
    mode = "NORMAL"

    def answer(self, call):
        request = call.json()
        asked = request.get("attribute") or request["operation"]
        if asked == "decommission":
            self.mode = "DECOMMISSIONED"
        values = {
            "OperationMode": self.mode,
            "HostIdMap": {peer.ip: peer.pod["metadata"]["name"] for peer in self.peers},
            "Keyspaces": ["system", "system_auth"],
            "describeRingJMX": ["datacenter:dc1"],
        }
        return {"status": 200, "value": values.get(asked, [])}


class Elasticsearch(StandIn):
    """An empty cluster without TLS, whose nodes can be shut down at once."""

    image = "docker.elastic.co/elasticsearch/elasticsearch"
    leaves = False

    def answer(self, call):
        nodes = {peer.pod["metadata"]["name"]: peer for peer in self.peers}
        match call.method, *call.path.strip("/").split("/"):
            case "GET", "":
                return {"cluster_uuid": "1", "version": {"number": "7.16.2"}}
            case "GET", "_license":
                return {"license": {"type": "basic", "status": "active"}}
            case "GET", "_cluster", "health":
                return {"status": "green", "number_of_nodes": len(nodes)}
            case "GET", "_cat", _:
                return []
            case "GET", "_nodes", *names, "shutdown":
                leaving = (name for name in names or nodes if name in nodes and nodes[name].leaves)
                done = {"type": "REMOVE", "status": "COMPLETE"}
                return {"nodes": [{"node_id": name, **done} for name in leaving]}
            case method, "_nodes", name, "shutdown" if name in nodes:
                nodes[name].leaves = method == "PUT"
            case "GET", "_nodes", *_:
                return {"nodes": {name: {"name": name, "version": "7.16.2"} for name in nodes}}
        return {}


class Nifi(StandIn):
    """The REST API of a NiFi cluster without flows."""

    image = "apache/nifi"
    status = "CONNECTED"

    async def answer(self, call):
        members = (peer for peer in self.peers if peer.status != "REMOVED")
        nodes = {peer.pod["spec"]["hostname"]: peer for peer in members}
        match call.method, *call.path.split("/")[2:]:
            case "GET", "controller", "cluster":
                return {"cluster": {"nodes": [peer.entity() for peer in nodes.values()]}}
            case method, "controller", "cluster", "nodes", name if name in nodes:
                if method == "PUT":  # DISCONNECTING becomes DISCONNECTED at once
                    nodes[name].status = call.json()["node"]["status"].replace("ING", "ED")
                elif method == "DELETE":
                    nodes[name].status = "REMOVED"
                return {"node": nodes[name].entity()}
            case "GET", "flow", "process-groups", "root":
                # The operator's own writes wake it again, so this time limits its rate.
                await sleep(5)
                return {"processGroupFlow": {"id": "root"}}
        return None

    def entity(self):
        spec, namespace = self.pod["spec"], self.pod["metadata"]["namespace"]
        return {
            "nodeId": spec["hostname"],
            "address": f"{spec['hostname']}.{spec['subdomain']}.{namespace}.svc.cluster.local",
            "apiPort": 8080,
            "status": self.status,
            "roles": ["Cluster Coordinator"] if self is self.peers[0] else [],
        }
