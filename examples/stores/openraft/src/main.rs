//! A key-value server on Openraft 0.9, which leaves the disk and the network to its user.

mod disk;
mod network;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Cursor;
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{ClientWriteError, RaftError};
use openraft::{ChangeMembers, Config, EmptyNode, ServerState};
use serde_json::{from_str, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

openraft::declare_raft_types!(pub Types: D = (String, String), R = (), Node = EmptyNode);
type Raft = openraft::Raft<Types>;
/// The value, or a whole line that begins with "refused" or "unknown".
type Answer = Result<String, String>;

fn id(name: &str) -> u64 {
    name[1..].parse().unwrap()
}

fn unknown(error: impl ToString) -> String {
    format!("unknown {}", error.to_string().replace('\n', " "))
}

fn written<T>(result: Result<T, RaftError<u64, ClientWriteError<u64, EmptyNode>>>) -> Answer {
    // ForwardToLeader is also the answer for entries that a deposed leader had already sent to
    // others, so it does not mean that the write has failed.
    result.map(|_| String::new()).map_err(unknown)
}

async fn change_members(raft: &Raft, verb: &str, member: u64) -> Answer {
    let ids = BTreeSet::from([member]);
    if verb == "remove" {
        written(raft.change_membership(ChangeMembers::RemoveVoters(ids.clone()), true).await)?;
        return written(raft.change_membership(ChangeMembers::RemoveNodes(ids), false).await);
    }
    written(raft.add_learner(member, EmptyNode {}, false).await)?;
    let change = match verb {
        "add_voter" => ChangeMembers::AddVoterIds(ids),
        _ => ChangeMembers::RemoveVoters(ids),
    };
    written(raft.change_membership(change, true).await)
}

async fn handle(raft: &Raft, store: &disk::Store, verb: &str, rest: &str) -> Answer {
    let (own_id, leads) = {
        let metrics = raft.metrics();
        let metrics = metrics.borrow();
        (metrics.id, metrics.state == ServerState::Leader)
    };
    let done = |()| String::new();
    match verb {
        "append" => Ok(json!(raft.append_entries(from_str(rest).unwrap()).await).to_string()),
        "vote" => Ok(json!(raft.vote(from_str(rest).unwrap()).await).to_string()),
        "install" => Ok(json!(raft.install_snapshot(from_str(rest).unwrap()).await).to_string()),
        "read_local" => Ok(store.get(rest)),
        "is_leader" => Ok(leads.to_string()),
        "snapshot" => raft.trigger().snapshot().await.map(done).map_err(unknown),
        // This series has no transfer. The nearest thing is an election that the target starts.
        "transfer" if id(rest) == own_id && !leads => raft.trigger().elect().await.map(done).map_err(unknown),
        "transfer" => Err("refused ask the target".into()),
        _ if !leads => Err("refused not the leader".into()),
        "read" => raft.ensure_linearizable().await.map(|_| store.get(rest)).map_err(unknown),
        "write" => {
            let (key, value) = rest.split_once(' ').unwrap();
            written(raft.client_write((key.into(), value.into())).await)
        }
        _ => change_members(raft, verb, id(rest)).await,
    }
}

async fn serve(raft: Raft, store: disk::Store, connection: TcpStream) -> std::io::Result<()> {
    connection.set_nodelay(true)?;
    let mut connection = BufReader::new(connection);
    loop {
        let mut line = String::new();
        connection.read_line(&mut line).await?;
        let Some(line) = line.strip_suffix('\n') else { return Ok(()) };
        let (verb, rest) = line.split_once(' ').unwrap_or((line, ""));
        let answer = match tokio::time::timeout(Duration::from_secs(2), handle(&raft, &store, verb, rest)).await {
            Ok(Ok(value)) => format!("ok {value}"),
            Ok(Err(line)) => line,
            Err(timeout) => unknown(timeout),
        };
        connection.write_all(format!("{answer}\n").as_bytes()).await?;
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    // Tokio would catch the panic of a task, and leave a process without its Raft.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::exit(101)
    }));
    let arguments: Vec<String> = std::env::args().collect();
    let own_id = id(&arguments[1]);
    let first: BTreeMap<_, _> = arguments[2].split(',').map(|name| (id(name), EmptyNode {})).collect();
    let config = Config {
        heartbeat_interval: 200,
        election_timeout_min: 600,
        election_timeout_max: 1200,
        install_snapshot_timeout: 2000,
        max_in_snapshot_log_to_keep: 0, // so that members that lag need a snapshot
        ..Config::default()
    };
    let store = disk::Store::open();
    let config = Arc::new(config.validate().unwrap());
    let raft = Raft::new(own_id, config, network::Network, store.clone(), store.clone()).await.unwrap();
    if first.keys().next() == Some(&own_id) {
        let _ = raft.initialize(first).await; // fails after a restart, as it should
    }
    let listener = TcpListener::bind("0.0.0.0:8000").await.unwrap();
    loop {
        tokio::spawn(serve(raft.clone(), store.clone(), listener.accept().await.unwrap().0));
    }
}
