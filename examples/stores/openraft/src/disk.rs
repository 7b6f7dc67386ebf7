//! The log and the state machine. Logs in tests are short, so each change replaces one whole file.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::fs::{self, File};
use std::io::{Cursor, ErrorKind};
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::storage::{LogFlushed, RaftLogStorage, RaftStateMachine};
use openraft::*;
use serde::{Deserialize, Serialize};

use crate::Types;

const DIR: &str = "/var/lib/store";
const FILE: &str = "/var/lib/store/state";
const NEW_FILE: &str = "/var/lib/store/state.new";

type Stored<T> = Result<T, StorageError<u64>>;
type Meta = SnapshotMeta<u64, EmptyNode>;

#[derive(Default, Serialize, Deserialize)]
struct State {
    vote: Option<Vote<u64>>,
    committed: Option<LogId<u64>>,
    purged: Option<LogId<u64>>,
    snapshot: Option<(Meta, String)>,
    /// The entries as JSON, so that each is encoded only once.
    #[serde(skip)]
    log: BTreeMap<u64, String>,
    #[serde(skip)]
    values: BTreeMap<String, String>,
    /// The last entry and the members that the values include.
    #[serde(skip)]
    applied: Meta,
}

fn entry(text: &str) -> Entry<Types> {
    serde_json::from_str(text).unwrap()
}

impl State {
    fn restore_snapshot(&mut self) {
        if let Some((meta, data)) = &self.snapshot {
            self.values = serde_json::from_str(data).unwrap();
            self.applied = meta.clone();
        }
    }

    fn current_snapshot(&self) -> Option<Snapshot<Types>> {
        let (meta, data) = self.snapshot.clone()?;
        Some(Snapshot { meta, snapshot: Box::new(Cursor::new(data.into_bytes())) })
    }
}

#[derive(Clone)]
pub struct Store(Arc<Mutex<State>>);

impl Store {
    pub fn open() -> Store {
        fs::create_dir_all(DIR).unwrap();
        let mut state = State::default();
        match fs::read_to_string(FILE) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            text => {
                let text = text.unwrap();
                let mut lines = text.lines();
                state = serde_json::from_str(lines.next().unwrap()).unwrap();
                state.log = lines.map(|line| (entry(line).log_id.index, line.into())).collect();
            }
        }
        state.restore_snapshot();
        Store(Arc::new(Mutex::new(state)))
    }

    pub fn get(&self, key: &str) -> String {
        self.state().values.get(key).cloned().unwrap_or_default()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    /// Change the state, and return once the change is durable.
    fn change(&self, change: impl FnOnce(&mut State)) -> Stored<()> {
        let mut state = self.state();
        change(&mut state);
        let mut text = serde_json::to_string(&*state).unwrap();
        state.log.values().for_each(|line| text.extend(["\n", line]));
        fs::write(NEW_FILE, text).unwrap();
        File::open(NEW_FILE).unwrap().sync_all().unwrap();
        fs::rename(NEW_FILE, FILE).unwrap();
        File::open(DIR).unwrap().sync_all().unwrap();
        Ok(())
    }
}

impl RaftLogReader<Types> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug>(&mut self, range: R) -> Stored<Vec<Entry<Types>>> {
        Ok(self.state().log.range(range).map(|(_, line)| entry(line)).collect())
    }
}

impl RaftLogStorage<Types> for Store {
    type LogReader = Self;

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        let state = self.state();
        let last = state.log.values().last().map(|line| entry(line).log_id);
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: last.or(state.purged) })
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote<u64>>> {
        Ok(self.state().vote)
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Stored<()> {
        self.change(|state| state.vote = Some(*vote))
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId<u64>>> {
        Ok(self.state().committed)
    }

    /// A leader stays the leader when it restarts. Without this, it would answer reads from its
    /// last snapshot until it has committed again.
    async fn save_committed(&mut self, committed: Option<LogId<u64>>) -> Stored<()> {
        self.change(|state| state.committed = committed)
    }

    async fn append<I: IntoIterator<Item = Entry<Types>>>(&mut self, entries: I, flushed: LogFlushed<Types>) -> Stored<()> {
        let lines = entries.into_iter().map(|entry| (entry.log_id.index, serde_json::to_string(&entry).unwrap()));
        self.change(|state| state.log.extend(lines))?;
        flushed.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, first: LogId<u64>) -> Stored<()> {
        self.change(|state| state.log.retain(|&index, _| index < first.index))
    }

    async fn purge(&mut self, last: LogId<u64>) -> Stored<()> {
        self.change(|state| {
            state.log.retain(|&index, _| index > last.index);
            state.purged = Some(last);
        })
    }
}

impl RaftSnapshotBuilder<Types> for Store {
    async fn build_snapshot(&mut self) -> Stored<Snapshot<Types>> {
        self.change(|state| {
            let meta = Meta { snapshot_id: format!("{:?}", state.applied.last_log_id), ..state.applied.clone() };
            state.snapshot = Some((meta, serde_json::to_string(&state.values).unwrap()));
        })?;
        Ok(self.state().current_snapshot().unwrap())
    }
}

impl RaftStateMachine<Types> for Store {
    type SnapshotBuilder = Self;

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn applied_state(&mut self) -> Stored<(Option<LogId<u64>>, StoredMembership<u64, EmptyNode>)> {
        let applied = self.state().applied.clone();
        Ok((applied.last_log_id, applied.last_membership))
    }

    async fn apply<I: IntoIterator<Item = Entry<Types>>>(&mut self, entries: I) -> Stored<Vec<()>> {
        let mut state = self.state();
        let apply = |entry: Entry<Types>| {
            state.applied.last_log_id = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal((key, value)) => drop(state.values.insert(key, value)),
                EntryPayload::Membership(members) => {
                    state.applied.last_membership = StoredMembership::new(Some(entry.log_id), members)
                }
            }
        };
        Ok(entries.into_iter().map(apply).collect())
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Box<Cursor<Vec<u8>>>> {
        Ok(Box::default())
    }

    async fn install_snapshot(&mut self, meta: &Meta, data: Box<Cursor<Vec<u8>>>) -> Stored<()> {
        self.change(|state| {
            state.snapshot = Some((meta.clone(), String::from_utf8(data.into_inner()).unwrap()));
            state.restore_snapshot();
        })
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Types>>> {
        Ok(self.state().current_snapshot())
    }
}
