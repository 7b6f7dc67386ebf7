//! A key-value server on raft-rs, which leaves the disk and the network to its user.

mod disk;
mod network;

use std::collections::BTreeMap;
use std::sync::mpsc::{channel, Sender};
use std::time::{Duration, SystemTime};

use network::Event;
use protobuf::Message as _;
use raft::prelude::*;
use raft::StateRole;

fn id(name: &str) -> u64 {
    name[1..].parse().unwrap()
}

struct Server {
    node: RawNode<disk::Disk>,
    values: BTreeMap<String, String>,
    applied: u64,
    reads: Vec<ReadState>,
    /// The requests in progress by their tokens, each with the key whose value answers it.
    waiting: BTreeMap<Vec<u8>, (String, Sender<String>)>,
    peers: BTreeMap<u64, Sender<Message>>,
    events: Sender<Event>,
}

impl Server {
    fn value(&self, key: &str) -> String {
        format!("ok {}", self.values.get(key).map_or("", |value| value))
    }

    /// Return the answer, or None if it comes once the request is committed.
    fn handle(&mut self, line: &str, reply: &Sender<String>) -> Option<String> {
        let (verb, rest) = line.split_once(' ').unwrap_or((line, ""));
        let token = format!("{} {:?} {}", self.node.raft.id, SystemTime::now(), self.waiting.len()).into_bytes();
        let submitted = match verb {
            "read_local" => return Some(self.value(rest)),
            "is_leader" => return Some(format!("ok {}", self.node.raft.state == StateRole::Leader)),
            "snapshot" => return Some(if self.snapshot() { "ok" } else { "refused no news" }.into()),
            _ if self.node.raft.leader_id == raft::INVALID_ID => return Some("refused no leader".into()),
            "transfer" => {
                self.node.transfer_leader(id(rest));
                return Some("ok".into());
            }
            "read" => Ok(self.node.read_index(token.clone())),
            "write" => self.node.propose(token.clone(), rest.into()),
            _ => {
                let change_type = match verb {
                    "add_voter" => ConfChangeType::AddNode,
                    "add_learner" => ConfChangeType::AddLearnerNode,
                    _ => ConfChangeType::RemoveNode,
                };
                let change = ConfChange { change_type, node_id: id(rest), ..Default::default() };
                self.node.propose_conf_change(token.clone(), change)
            }
        };
        self.waiting.insert(token, (rest.into(), reply.clone()));
        submitted.err().map(|error| format!("refused {error}"))
    }

    fn finish(&mut self, token: &[u8]) {
        if let Some((key, reply)) = self.waiting.remove(token) {
            let _ = reply.send(self.value(&key)); // the client may have given up
        }
    }

    fn set(&mut self, command: &str) {
        if let Some((key, value)) = command.split_once(' ') {
            self.values.insert(key.into(), value.into());
        }
    }

    fn restore(&mut self) {
        let snapshot = self.node.store().snapshot.clone();
        self.applied = snapshot.get_metadata().index;
        self.values.clear();
        String::from_utf8_lossy(&snapshot.data).lines().for_each(|line| self.set(line));
    }

    /// Take a snapshot and compact the log; return false if nothing was applied since the last.
    fn snapshot(&mut self) -> bool {
        let (index, members) = (self.applied, self.node.raft.prs().conf().to_conf_state());
        let data: String = self.values.iter().map(|(key, value)| format!("{key} {value}\n")).collect();
        let disk = self.node.mut_store();
        let Some(term) = disk.entries.iter().find(|entry| entry.index == index).map(|entry| entry.term) else {
            return false;
        };
        disk.snapshot.data = data.into();
        disk.snapshot.set_metadata(SnapshotMetadata { index, term, conf_state: Some(members).into(), ..Default::default() });
        disk.entries.retain(|entry| entry.index > index);
        disk.save();
        true
    }

    /// Apply entries; return whether they have changed the members.
    fn apply(&mut self, entries: Vec<Entry>) -> bool {
        for entry in &entries {
            self.applied = entry.index;
            if entry.entry_type == EntryType::EntryConfChange {
                self.node.apply_conf_change(&ConfChange::parse_from_bytes(&entry.data).unwrap()).unwrap();
            } else {
                self.set(&String::from_utf8_lossy(&entry.data));
            }
            self.finish(&entry.context);
        }
        entries.iter().any(|entry| entry.entry_type == EntryType::EntryConfChange)
    }

    fn send(&mut self, messages: Vec<Message>) {
        for message in messages {
            let connect = || network::connect(message.to, self.events.clone());
            self.peers.entry(message.to).or_insert_with(connect).send(message).unwrap();
        }
    }

    fn persist(&mut self, ready: &Ready) {
        let (disk, has_snapshot) = (self.node.mut_store(), !ready.snapshot().is_empty());
        if has_snapshot {
            disk.snapshot = ready.snapshot().clone();
            disk.entries.clear();
        }
        if let Some(first) = ready.entries().first() {
            disk.entries.retain(|entry| entry.index < first.index);
            disk.entries.extend_from_slice(ready.entries());
        }
        if let Some(hard_state) = ready.hs() {
            disk.hard_state = hard_state.clone();
        }
        if ready.must_sync() || ready.hs().is_some() {
            disk.save();
        }
        if has_snapshot {
            self.restore();
        }
    }

    fn do_ready_work(&mut self) {
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            self.send(ready.take_messages());
            self.persist(&ready);
            self.send(ready.take_persisted_messages());
            self.reads.extend(ready.take_read_states());
            let mut changed = self.apply(ready.take_committed_entries());
            let mut rest = self.node.advance(ready);
            if let Some(commit) = rest.commit_index() {
                self.node.mut_store().hard_state.commit = commit;
            }
            self.send(rest.take_messages());
            changed |= self.apply(rest.take_committed_entries());
            self.node.advance_apply();
            if changed {
                self.snapshot(); // a new member rejects a snapshot that does not name it
            }
            for read in std::mem::take(&mut self.reads) {
                match read.index <= self.applied {
                    true => self.finish(&read.request_ctx),
                    false => self.reads.push(read),
                }
            }
        }
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Tick => drop(self.node.tick()),
            Event::Received(message) => drop(self.node.step(message)),
            Event::Sent(message, written) => {
                if !written {
                    self.node.report_unreachable(message.to);
                }
                if message.msg_type == MessageType::MsgSnapshot {
                    let status = if written { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
                    self.node.report_snapshot(message.to, status);
                }
            }
            Event::Request(line, reply) => drop(self.handle(&line, &reply).map(|answer| reply.send(answer))),
        }
    }
}

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let own_id = id(&arguments[1]);
    let first: Vec<u64> = arguments[2].split(',').map(id).collect();
    let disk = disk::Disk::open(if first.contains(&own_id) { first } else { vec![] });
    let applied = disk.snapshot.get_metadata().index;
    let config = Config {
        id: own_id,
        applied,
        election_tick: 10,
        heartbeat_tick: 2,
        max_size_per_msg: 1 << 20,
        check_quorum: true,
        pre_vote: true,
        ..Config::default()
    };
    let (events, inbox) = channel();
    network::listen(7000, events.clone(), network::serve_peer);
    network::listen(8000, events.clone(), network::serve_client);
    let ticks = events.clone();
    std::thread::spawn(move || {
        while ticks.send(Event::Tick).is_ok() {
            std::thread::sleep(Duration::from_millis(100));
        }
    });
    let node = RawNode::with_default_logger(&config, disk).unwrap();
    let (values, reads, waiting, peers) = Default::default();
    let mut server = Server { node, values, applied, reads, waiting, peers, events };
    server.restore();
    for event in inbox {
        server.on_event(event);
        server.do_ready_work();
    }
}
