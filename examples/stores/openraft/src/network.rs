//! Calls between members, as lines of JSON to the port of the clients.

use std::error::Error;
use std::io;

use openraft::error::{InstallSnapshotError, RPCError, RaftError, RemoteError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::*;
use openraft::{EmptyNode, RaftNetwork, RaftNetworkFactory};
use serde::{de::DeserializeOwned, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::Types;

type Reply<T, E = RaftError<u64>> = Result<T, RPCError<u64, EmptyNode, E>>;

pub struct Network;

pub struct Peer {
    id: u64,
    connection: Option<BufReader<TcpStream>>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, id: u64, _: &EmptyNode) -> Peer {
        Peer { id, connection: None }
    }
}

impl Peer {
    async fn exchange<T: DeserializeOwned>(&mut self, request: String) -> io::Result<T> {
        // The connection is put back only after the answer, so that a cancelled call closes it.
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                // Tokio's own lookup would start a thread.
                let mut addresses = std::net::ToSocketAddrs::to_socket_addrs(&format!("m{}:8000", self.id))?;
                BufReader::new(TcpStream::connect(addresses.next().unwrap()).await?)
            }
        };
        connection.write_all(request.as_bytes()).await?;
        let mut line = String::new();
        connection.read_line(&mut line).await?;
        let answer = serde_json::from_str(line.trim_start_matches("ok "))?;
        self.connection = Some(connection);
        Ok(answer)
    }

    async fn call<T, E>(&mut self, verb: &str, request: impl Serialize) -> Reply<T, E>
    where
        T: DeserializeOwned,
        E: DeserializeOwned + Error,
    {
        let line = format!("{verb} {}\n", serde_json::json!(request));
        let answer: Result<T, E> = self.exchange(line).await.map_err(|error| Unreachable::new(&error))?;
        answer.map_err(|error| RPCError::RemoteError(RemoteError::new(self.id, error)))
    }
}

impl RaftNetwork<Types> for Peer {
    async fn append_entries(&mut self, request: AppendEntriesRequest<Types>, _: RPCOption) -> Reply<AppendEntriesResponse<u64>> {
        self.call("append", request).await
    }

    async fn vote(&mut self, request: VoteRequest<u64>, _: RPCOption) -> Reply<VoteResponse<u64>> {
        self.call("vote", request).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> Reply<InstallSnapshotResponse<u64>, RaftError<u64, InstallSnapshotError>> {
        self.call("install", request).await
    }
}
