//! The clock and the connections of the real client in the simulated world.

use super::backups::sleep_below;
use super::{CLIENT_PORT, STRANGER_PORT};
use crate::client::{CallEvent, ClientRuntime, ClientSocket, ConnectionCipher, SurveyQuery};
use crate::simulation::run::clients::undecodable_response;
use seedfast_boundary::{Duration, Instant, NodeId};
use seedfast_runtime::runtime::race::{Either, race};
use seedfast_runtime::runtime::{Error, Runtime, Stream};
use seedfast_runtime_sim::{SimRuntime, SimStream};
use seedfast_sim::FailureRecord;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// While there are strangers, one in this many connections reaches one, as if it had taken over the address.
const CONNECTIONS_PER_STRANGER: usize = 8;
/// The distance between the sequence numbers of one client. Each begins at its id, so they are unique within a run.
const SEQUENCE_STEP: u64 = 256;

/// What the sockets of one client share with its application.
#[derive(Default)]
pub(super) struct CallRecord {
    pub(super) last_sequence: Cell<u64>,
    /// The sequence numbers of the present call that may have been executed, and when and where it sent the last one.
    pub(super) sequences: RefCell<Vec<u64>>,
    pub(super) last_sent: Cell<Instant>,
    pub(super) last_node: Cell<Option<NodeId>>,
    pub(super) failure: Cell<Option<FailureRecord>>,
    /// What the report counts.
    pub(super) events: RefCell<Vec<&'static str>>,
    pub(super) has_strangers: Cell<bool>,
    /// If set, the client stalls for up to this number of microseconds before each write.
    pub(super) max_stall: Option<u64>,
}

#[derive(Clone)]
pub(super) struct WorldRuntime {
    pub(super) world: SimRuntime,
    pub(super) record: Rc<CallRecord>,
}

pub(super) struct WorldSocket {
    runtime: WorldRuntime,
    stream: SimStream,
}

impl WorldRuntime {
    async fn within<T>(&self, timeout: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        match race(&self.world, work, self.sleep(timeout)).await {
            Either::First(result) => result,
            Either::Second(()) => Err(ErrorKind::TimedOut.into()),
        }
    }
}

impl ClientRuntime for WorldRuntime {
    type Socket = WorldSocket;
    type Cipher = PlainCipher;

    // No list of a seed spans two generations, so there is nothing to wait for.
    const SURVEY_GRACE: Duration = Duration::ZERO;

    fn now(&self) -> Instant {
        self.world.now().monotonic
    }

    async fn sleep(&self, duration: Duration) {
        self.world.sleep(self.now() + duration).await;
    }

    async fn connect(&self, address: &str, timeout: Duration) -> io::Result<WorldSocket> {
        let mut address = address.to_owned();
        if self.record.has_strangers.get() && self.world.choose(CONNECTIONS_PER_STRANGER) == 0 {
            address = address.replace(&CLIENT_PORT.to_string(), &STRANGER_PORT.to_string());
        }
        let connect = async { self.world.connect(&address).await.map_err(io_error) };
        Ok(WorldSocket { stream: self.within(timeout, connect).await?, runtime: self.clone() })
    }

    fn spawn(&self, query: SurveyQuery<Self>) {
        self.world.spawn(query.run());
    }

    fn next_sequence(&self, _: u64) -> u64 {
        let sequence = self.record.last_sequence.get() + SEQUENCE_STEP;
        self.record.last_sequence.set(sequence);
        self.record.sequences.borrow_mut().push(sequence);
        self.record.last_sent.set(self.now());
        sequence
    }

    fn note(&self, event: CallEvent<'_>) {
        let count = |label| self.record.events.borrow_mut().push(label);
        match event {
            CallEvent::Attempt(node) => self.record.last_node.set(Some(node)),
            CallEvent::Redirect(sequence) => {
                self.record.sequences.borrow_mut().retain(|own| *own != sequence);
                count("redirects");
            }
            CallEvent::OverdueResponse => count("overdue responses"),
            CallEvent::StrangerRefused => count("strangers refused"),
            CallEvent::Undecodable(node, bytes) => {
                self.record.failure.set(Some(undecodable_response(node, bytes)))
            }
        }
    }
}

impl ClientSocket for WorldSocket {
    async fn write_all(&mut self, bytes: &[u8], _: Duration) -> io::Result<()> {
        if let Some(micros) = self.runtime.record.max_stall {
            sleep_below(&self.runtime.world, micros).await;
        }
        self.stream.write(&mut bytes.to_vec());
        Ok(())
    }

    async fn read(&mut self, into: &mut [u8], timeout: Duration) -> io::Result<usize> {
        self.runtime.within(timeout, poll_fn(|cx| poll_read(&mut self.stream, cx, into))).await
    }

    fn read_now(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match poll_read(&mut self.stream, &mut Context::from_waker(Waker::noop()), into) {
            Poll::Ready(result) => result,
            Poll::Pending => Err(ErrorKind::WouldBlock.into()),
        }
    }
}

fn poll_read(stream: &mut SimStream, cx: &mut Context<'_>, into: &mut [u8]) -> Poll<io::Result<usize>> {
    let mut bytes = Vec::new();
    let result = stream.poll_read(cx, &mut bytes, into.len());
    into[..bytes.len()].copy_from_slice(&bytes);
    result.map_err(io_error)
}

fn io_error(error: Error) -> io::Error {
    io::Error::other(error.to_string())
}

/// Seeds have neither TLS nor passwords.
pub(super) struct PlainCipher;

impl ConnectionCipher for PlainCipher {
    type Access = ();

    fn passwords((): &()) -> &[String] {
        &[]
    }

    fn new((): &(), _address: &str) -> io::Result<Self> {
        Ok(PlainCipher)
    }

    fn encrypt(&mut self, plain: Vec<u8>) -> io::Result<Vec<u8>> {
        Ok(plain)
    }

    fn decrypt(&mut self, received: &[u8], plain: &mut Vec<u8>) -> io::Result<()> {
        plain.extend_from_slice(received);
        Ok(())
    }
}
