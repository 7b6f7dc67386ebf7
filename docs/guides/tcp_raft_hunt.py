"""Connects the Raft in tcp_raft.py to `kactors raft hunt`."""

from tcp_raft import Node


async def start(address, peers, folder):
    node = Node(str(address), [str(peer) for peer in peers], folder)
    await node.start()
    return node


async def submit(node, key, value):
    await node.put(key, value)
    return True


async def read(node, key):
    return await node.get(key)
