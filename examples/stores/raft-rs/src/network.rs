//! Threads that turn connections into events, and send messages.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream, ToSocketAddrs};
use std::sync::mpsc::{channel, Sender};
use std::time::Duration;
use std::{io, thread};

use protobuf::Message as _;
use raft::prelude::Message;

pub enum Event {
    Tick,
    Received(Message),
    /// A message, and whether it could be written.
    Sent(Message, bool),
    /// The line of a client, and the way to answer it.
    Request(String, Sender<String>),
}

pub fn listen(port: u16, events: Sender<Event>, serve: fn(TcpStream, Sender<Event>) -> io::Result<()>) {
    let listener = TcpListener::bind(("0.0.0.0", port)).unwrap();
    thread::spawn(move || {
        for connection in listener.incoming() {
            let events = events.clone();
            thread::spawn(move || serve(connection?, events));
        }
    });
}

pub fn serve_client(connection: TcpStream, events: Sender<Event>) -> io::Result<()> {
    for line in BufReader::new(&connection).lines() {
        let (reply, answer) = channel();
        events.send(Event::Request(line?, reply)).unwrap();
        let answer = answer.recv_timeout(Duration::from_secs(2)).unwrap_or("unknown timeout".into());
        (&connection).write_all(format!("{answer}\n").as_bytes())?;
    }
    Ok(())
}

pub fn serve_peer(connection: TcpStream, events: Sender<Event>) -> io::Result<()> {
    let mut connection = BufReader::new(connection);
    loop {
        let mut size = [0; 4];
        connection.read_exact(&mut size)?;
        let mut data = vec![0; u32::from_be_bytes(size) as usize];
        connection.read_exact(&mut data)?;
        events.send(Event::Received(Message::parse_from_bytes(&data)?)).unwrap();
    }
}

/// Return the queue of the messages to a peer.
pub fn connect(peer: u64, events: Sender<Event>) -> Sender<Message> {
    let (queue, messages) = channel::<Message>();
    let write = move |old: Option<TcpStream>, data: Vec<u8>| -> io::Result<TcpStream> {
        let mut connection = match old {
            Some(connection) => connection,
            None => {
                let address = format!("m{peer}:7000").to_socket_addrs()?.next().unwrap();
                TcpStream::connect_timeout(&address, Duration::from_secs(1))?
            }
        };
        connection.write_all(&[&(data.len() as u32).to_be_bytes(), &data[..]].concat())?;
        Ok(connection)
    };
    thread::spawn(move || {
        let mut connection = None;
        for message in messages {
            connection = write(connection, message.write_to_bytes().unwrap()).ok();
            events.send(Event::Sent(message, connection.is_some())).unwrap();
        }
    });
    queue
}
