//! The durable state. Logs in tests are short, so each change replaces one whole file.

use std::fs::{self, File};
use std::io::ErrorKind;

use protobuf::{CodedInputStream, Message as _};
use raft::prelude::*;
use raft::{GetEntriesContext, StorageError};

const DIR: &str = "/var/lib/store";
const FILE: &str = "/var/lib/store/state";
const NEW_FILE: &str = "/var/lib/store/state.new";

#[derive(Default)]
pub struct Disk {
    pub hard_state: HardState,
    pub snapshot: Snapshot,
    /// The entries after the snapshot.
    pub entries: Vec<Entry>,
}

impl Disk {
    /// Read the file, or begin a new log; that of a spare has no voters.
    pub fn open(voters: Vec<u64>) -> Disk {
        fs::create_dir_all(DIR).unwrap();
        let mut disk = Disk::default();
        match fs::read(FILE) {
            Err(error) if error.kind() == ErrorKind::NotFound && voters.is_empty() => {}
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let meta = disk.snapshot.mut_metadata();
                (meta.index, meta.term, disk.hard_state.commit, disk.hard_state.term) = (1, 1, 1, 1);
                meta.mut_conf_state().voters = voters;
            }
            data => {
                let data = data.unwrap();
                let mut input = CodedInputStream::from_bytes(&data);
                disk.hard_state = input.read_message().unwrap();
                disk.snapshot = input.read_message().unwrap();
                while !input.eof().unwrap() {
                    disk.entries.push(input.read_message().unwrap());
                }
            }
        }
        disk
    }

    pub fn save(&self) {
        let mut data = self.hard_state.write_length_delimited_to_bytes().unwrap();
        self.snapshot.write_length_delimited_to_vec(&mut data).unwrap();
        self.entries.iter().for_each(|entry| entry.write_length_delimited_to_vec(&mut data).unwrap());
        fs::write(NEW_FILE, data).unwrap();
        File::open(NEW_FILE).unwrap().sync_all().unwrap();
        fs::rename(NEW_FILE, FILE).unwrap();
        File::open(DIR).unwrap().sync_all().unwrap();
    }

    fn base(&self) -> u64 {
        self.snapshot.get_metadata().index
    }
}

impl Storage for Disk {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.hard_state.clone(), self.snapshot.get_metadata().get_conf_state().clone()))
    }

    fn entries(&self, low: u64, high: u64, limit: impl Into<Option<u64>>, _: GetEntriesContext) -> raft::Result<Vec<Entry>> {
        let first = self.base() + 1;
        if low < first {
            return Err(StorageError::Compacted.into());
        }
        let mut entries = self.entries[(low - first) as usize..(high - first) as usize].to_vec();
        raft::util::limit_size(&mut entries, limit.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        match index.checked_sub(self.base()) {
            None => Err(StorageError::Compacted.into()),
            Some(0) => Ok(self.snapshot.get_metadata().term),
            Some(place) => Ok(self.entries.get(place as usize - 1).ok_or(StorageError::Unavailable)?.term),
        }
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.base() + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.base() + self.entries.len() as u64)
    }

    fn snapshot(&self, _least_index: u64, _to: u64) -> raft::Result<Snapshot> {
        Ok(self.snapshot.clone())
    }
}
