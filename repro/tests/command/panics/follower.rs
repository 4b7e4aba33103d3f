//! A follower that panics when the heartbeats of its leader end, so that its supervisor restarts it.
//!
//! Its arguments are its role, how it receives heartbeats, and what it does when they end.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::sync::mpsc;
use std::thread::{sleep, spawn};
use std::time::Duration;

const PERIOD: Duration = Duration::from_millis(100);
const LEASE: Duration = Duration::from_secs(1);

/// Waits for the next heartbeat, and returns whether it came in time.
type Heartbeats = Box<dyn FnMut() -> bool>;

fn lead(way: &str) {
    let listener = TcpListener::bind("0.0.0.0:7000").unwrap();
    let _pool = TcpListener::bind("0.0.0.0:7001").unwrap();
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    loop {
        match way {
            "datagrams" => drop(socket.send_to(b".", "follower:7000")),
            _ => {
                let Ok((mut stream, _)) = listener.accept() else { continue };
                spawn(move || {
                    while stream.write_all(b".").is_ok() {
                        sleep(PERIOD);
                    }
                });
            }
        }
        sleep(PERIOD);
    }
}

fn connect(timeout: Option<Duration>) -> TcpStream {
    loop {
        if let Ok(stream) = TcpStream::connect("leader:7000") {
            stream.set_read_timeout(timeout).unwrap();
            return stream;
        }
        sleep(2 * PERIOD);
    }
}

fn subscribe(way: &str) -> Heartbeats {
    match way {
        "stream" => {
            let mut stream = connect(Some(LEASE));
            Box::new(move || stream.read_exact(&mut [0]).is_ok())
        }
        "watchdog" => {
            let mut stream = connect(None);
            let (sender, beats) = mpsc::channel();
            spawn(move || while stream.read_exact(&mut [0]).is_ok() && sender.send(()).is_ok() {});
            Box::new(move || beats.recv_timeout(LEASE).is_ok())
        }
        _ => {
            let socket = UdpSocket::bind("0.0.0.0:7000").unwrap();
            socket.set_read_timeout(Some(LEASE)).unwrap();
            Box::new(move || socket.recv(&mut [0]).is_ok())
        }
    }
}

fn main() {
    let arguments: Vec<_> = std::env::args().collect();
    let way = &*arguments[2];
    if arguments[1] == "leader" {
        return lead(way);
    }
    let reaction = &*arguments[3];
    let mut next = subscribe(way);
    // Like a pool, it keeps a connection that carries nothing.
    let _idle = TcpStream::connect("leader:7001");
    while next() {}
    match reaction {
        "aborts" => {
            eprint!("fatal: no lease");
            std::process::abort();
        }
        // The others are bugs.
        "reconnects" => {
            while !subscribe(way)() {}
            panic!("a gap in the log");
        }
        "indexes" => println!("{}", arguments[arguments.len()]),
        _ => {}
    }
    panic!("the lease has expired");
}
