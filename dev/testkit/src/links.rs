//! Proxies in front of the peer ports of real nodes, which can break the link from one node to another.
#![expect(clippy::disallowed_methods, reason = "it connects real processes")]

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::Duration;

/// The offset of the sender's id in the transport's hello. The receiver's id follows.
const SENDER: usize = 12;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// What happens to the streams that one node opens to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkFault {
    /// They are closed.
    Reset,
    /// They stay open, and deliver nothing until the fault ends.
    Silence,
}

type LinkFaults = Mutex<BTreeMap<(u8, u8), LinkFault>>;

/// The proxies of one cluster without TLS or a secret. They stop accepting when this is dropped.
#[derive(Default)]
pub struct LinkProxies(Arc<LinkFaults>);

impl LinkProxies {
    /// Forwards the port at which a node's peers expect it to the one at which it listens. Both are of loopback.
    ///
    /// # Panics
    /// If the first port is taken.
    pub fn forward(&self, expected: u16, listening: u16) {
        let listener = TcpListener::bind(("127.0.0.1", expected)).expect("the port is free");
        listener.set_nonblocking(true).expect("it is a socket");
        let faults = Arc::downgrade(&self.0);
        thread::spawn(move || {
            while faults.strong_count() > 0 {
                let faults = faults.clone();
                match listener.accept() {
                    Ok((stream, _)) => drop(thread::spawn(move || relay(stream, listening, faults))),
                    Err(_) => thread::sleep(POLL_INTERVAL),
                }
            }
        });
    }

    /// Breaks one direction of a link.
    pub fn inject(&self, from: u8, to: u8, fault: LinkFault) {
        self.0.lock().expect("no proxy panics").insert((from, to), fault);
    }

    /// Ends all faults.
    pub fn heal(&self) {
        self.0.lock().expect("no proxy panics").clear();
    }
}

fn relay(mut dialer: TcpStream, port: u16, faults: Weak<LinkFaults>) -> io::Result<()> {
    dialer.set_nonblocking(false)?;
    let mut head = [0; SENDER + 2];
    dialer.read_exact(&mut head)?;
    let link = (head[SENDER], head[SENDER + 1]);
    let mut node = TcpStream::connect(("127.0.0.1", port))?;
    node.write_all(&head)?;
    let (back_from, back_to, back_faults) = (node.try_clone()?, dialer.try_clone()?, faults.clone());
    thread::spawn(move || copy(back_from, back_to, link, &back_faults));
    copy(dialer, node, link, &faults)
}

fn copy(mut from: TcpStream, mut to: TcpStream, link: (u8, u8), faults: &Weak<LinkFaults>) -> io::Result<()> {
    let fault = || faults.upgrade()?.lock().expect("no proxy panics").get(&link).copied();
    let mut bytes = [0; 4096];
    while let Ok(count @ 1..) = from.read(&mut bytes) {
        while fault() == Some(LinkFault::Silence) {
            thread::sleep(POLL_INTERVAL);
        }
        if fault().is_some() || to.write_all(&bytes[..count]).is_err() {
            break;
        }
    }
    to.shutdown(Shutdown::Both).and(from.shutdown(Shutdown::Both))
}
