//! Two ends of a reliable channel for messages. Each sends numbered messages without end, and the first ones have to arrive once.
//!
//! The libraries read the clock of std, which a simulation makes that of the node.

mod laminar;
mod renet;
mod sctp;

use seedfast::prelude::*;
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

const TICK: Duration = Duration::from_millis(50);
/// The number of messages that have to arrive.
const AWAITED: u32 = 60;
/// The bytes of a message's number and length.
const HEADER: usize = 8;
/// The address by which a library knows its peer. There is no socket.
const PEER: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 22000));

#[derive(Clone, Copy, PartialEq)]
enum MessageOrder {
    Ordered,
    Unordered,
}

/// What one call of a library yields.
#[derive(Default)]
struct ChannelOutput {
    packets: Vec<Vec<u8>>,
    messages: Vec<Vec<u8>>,
}

/// One end of a connection.
trait ChannelEnd: 'static {
    fn new(config: &NodeConfig, order: MessageOrder) -> Self;
    /// Returns whether it has accepted the message.
    fn send(&mut self, message: Vec<u8>) -> bool;
    /// Advances the time and handles a packet. The error says why the connection has closed.
    fn poll(&mut self, packet: Option<Vec<u8>>) -> Result<ChannelOutput, String>;
}

struct ChannelPeer<E> {
    end: E,
    order: MessageOrder,
    max_length: u64,
    sent: u32,
    received: BTreeSet<u32>,
    is_closed: bool,
}

/// Returns the only valid message with this number and this length of its body.
fn message(number: u32, length: usize) -> Vec<u8> {
    let header = number.to_le_bytes().into_iter().chain((length as u32).to_le_bytes());
    header.chain((0..length).map(|at| (at % 251) as u8 ^ number as u8)).collect()
}

impl<E: ChannelEnd> ChannelPeer<E> {
    fn poll(&mut self, packet: Option<Vec<u8>>, cx: &mut Context<Self>) {
        if self.is_closed {
            return;
        }
        match self.end.poll(packet) {
            Ok(output) => {
                output.packets.iter().for_each(|packet| cx.broadcast(packet));
                output.messages.iter().for_each(|bytes| self.accept(bytes));
            }
            Err(reason) => {
                self.is_closed = true;
                cx.log(format_args!("closes: {reason}"));
            }
        }
    }

    fn accept(&mut self, bytes: &[u8]) {
        let number = u32::from_le_bytes(bytes.first_chunk().copied().unwrap_or_default());
        let is_intact = bytes == message(number, bytes.len().saturating_sub(HEADER));
        ensures!("intact", is_intact, "{} bytes arrive that were not sent", bytes.len());
        ensures!("once", !self.received.contains(&number), "message {number} arrives again");
        let is_next = number as usize == self.received.len();
        ensures!("ordered", is_next || self.order == MessageOrder::Unordered, "message {number} is early");
        self.received.insert(number);
    }

    fn has_all(&self) -> bool {
        self.received.range(..AWAITED).count() == AWAITED as usize
    }
}

impl<E: ChannelEnd> TypedProcess for ChannelPeer<E> {
    type Message = Vec<u8>;

    fn start(&mut self, _: &Start, cx: &mut Context<Self>) {
        self.timer(TimerId(0), cx);
    }

    fn receive(&mut self, _: NodeId, packet: Vec<u8>, cx: &mut Context<Self>) {
        self.poll(Some(packet), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<Self>) {
        if self.end.send(message(self.sent, cx.random.below(self.max_length) as usize)) {
            self.sent += 1;
        }
        self.poll(None, cx);
        cx.set_timer(id, TICK);
    }

    fn describe_message(packet: &Vec<u8>) -> Option<String> {
        Some(format!("{} bytes", packet.len()))
    }

    fn describe_state(&self) -> Option<String> {
        let missing = (0..).find(|number| !self.received.contains(number))?;
        Some(format!("sent {}, received {}, lacks number {missing}", self.sent, self.received.len()))
    }
}

fn protocol<E: ChannelEnd>(name: &'static str, order: MessageOrder) -> Protocol<NoClients<ChannelPeer<E>>> {
    let peer = move |config: &NodeConfig| ChannelPeer {
        end: E::new(config, order),
        order,
        max_length: config.setting("max-length"),
        sent: 0,
        received: BTreeSet::new(),
        is_closed: false,
    };
    Protocol::without_clients(name, 2, peer)
        .sizes([2])
        .setting("max-length", 200, 1..=4000)
        // A connection does not survive a crash.
        .faults(&[FaultFamily::Messages, FaultFamily::Partitions, FaultFamily::Pauses, FaultFamily::Clocks])
        // Seedfast sees only the tick, and not the libraries' timers, which back off.
        .main_timeout(Duration::from_millis(300))
        .recovers_within(Duration::from_secs(100))
        .faults_for(Duration::from_secs(3))
        .never("only a timeout closes", |line| line.contains("closes") && !line.contains("imeout"))
        .converges("everything arrives", |peers: &[&ChannelPeer<E>]| {
            peers.iter().any(|peer| peer.is_closed) || peers.iter().all(|peer| peer.has_all())
        })
}

fn main() -> ExitCode {
    use MessageOrder::{Ordered, Unordered};
    protocol::<sctp::SctpEnd>("sctp-ordered", Ordered)
        .also(protocol::<sctp::SctpEnd>("sctp-unordered", Unordered))
        .also(protocol::<renet::RenetEnd>("renet-ordered", Ordered))
        .also(protocol::<renet::RenetEnd>("renet-unordered", Unordered))
        .also(protocol::<laminar::LaminarEnd>("laminar-ordered", Ordered))
        .also(protocol::<laminar::LaminarEnd>("laminar-unordered", Unordered))
        .main()
}
