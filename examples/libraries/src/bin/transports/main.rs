//! Two ends of a reliable transport. Each writes a known stream, and has to read exactly that of the other.

mod kcp;
mod tcp;

use seedfast::prelude::*;

const TICK: Duration = Duration::from_millis(50);
/// Maximum number of bytes in one write.
const MAX_WRITE: usize = 1000;

/// One end of a connection.
trait ReliableEnd: 'static {
    fn new(config: &NodeConfig) -> Self;
    /// Advances the time, handles a packet, and returns those to send.
    fn poll(&mut self, millis: u64, packet: Option<Vec<u8>>) -> Vec<Vec<u8>>;
    /// Returns how many bytes it has accepted.
    fn write(&mut self, bytes: &[u8]) -> usize;
    /// Returns how many bytes it has read.
    fn read(&mut self, buffer: &mut [u8]) -> usize;
    /// Ends the outgoing stream, and returns whether the peer has acknowledged all of it.
    fn finish(&mut self) -> bool;
    fn kind(packet: &[u8]) -> Option<u8>;
    fn describe(packet: &[u8]) -> Option<String>;
}

struct StreamPeer<E> {
    end: E,
    length: usize,
    /// The peer reads in one of so many ticks. A slow reader closes its window.
    ticks_per_read: u64,
    written: usize,
    read: usize,
    is_acknowledged: bool,
}

/// Returns a byte of the stream, which has no short period that could hide a gap.
fn byte_at(offset: usize) -> u8 {
    (offset % 251 + offset / 251) as u8
}

impl<E: ReliableEnd> StreamPeer<E> {
    fn poll(&mut self, packet: Option<Vec<u8>>, cx: &mut Context<Self>) {
        for packet in self.end.poll(cx.now.monotonic.as_nanos() / 1_000_000, packet) {
            cx.broadcast(&packet);
        }
    }

    fn read_all(&mut self) {
        let mut buffer = [0; MAX_WRITE];
        while let count @ 1.. = self.end.read(&mut buffer) {
            for &byte in &buffer[..count] {
                let is_expected = self.read < self.length && byte == byte_at(self.read);
                ensures!("intact-stream", is_expected, "byte {} was not written", self.read);
                self.read += 1;
            }
        }
    }
}

impl<E: ReliableEnd> TypedProcess for StreamPeer<E> {
    type Message = Vec<u8>;

    fn start(&mut self, _: &Start, cx: &mut Context<Self>) {
        self.timer(TimerId(0), cx);
    }

    fn receive(&mut self, _: NodeId, packet: Vec<u8>, cx: &mut Context<Self>) {
        self.poll(Some(packet), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<Self>) {
        if self.written < self.length {
            let count = 1 + cx.random.below(MAX_WRITE as u64) as usize;
            let bytes: Vec<_> = (self.written..self.length).take(count).map(byte_at).collect();
            self.written += self.end.write(&bytes);
        } else {
            self.is_acknowledged = self.end.finish();
        }
        if cx.random.below(self.ticks_per_read) == 0 {
            self.read_all();
        }
        self.poll(None, cx);
        cx.set_timer(id, TICK);
    }

    fn message_kind(packet: &Vec<u8>) -> Option<u8> {
        E::kind(packet)
    }

    fn describe_message(packet: &Vec<u8>) -> Option<String> {
        E::describe(packet)
    }

    fn describe_state(&self) -> Option<String> {
        let Self { written, read, length, is_acknowledged, .. } = self;
        Some(format!("wrote {written} and read {read} of {length}, all acknowledged: {is_acknowledged}"))
    }
}

fn protocol<E: ReliableEnd>(name: &'static str) -> Protocol<NoClients<StreamPeer<E>>> {
    let peer = |config: &NodeConfig| StreamPeer {
        end: E::new(config),
        length: config.setting("length") as usize,
        ticks_per_read: config.setting("ticks-per-read"),
        written: 0,
        read: 0,
        is_acknowledged: false,
    };
    Protocol::without_clients(name, 2, peer)
        .sizes([2])
        .setting("length", 20_000, 1..=20_000)
        .setting("ticks-per-read", 1, 1..=20)
        // A connection does not survive a crash.
        .faults(&[FaultFamily::Messages, FaultFamily::Partitions, FaultFamily::Pauses, FaultFamily::Clocks])
        // Seedfast sees only the tick, and not the libraries' timers, which back off to minutes.
        .faults_for(Duration::from_secs(10))
        .recovers_within(Duration::from_secs(600))
        .converges("everything arrives", |peers: &[&StreamPeer<E>]| {
            peers.iter().all(|peer| peer.read == peer.length && peer.is_acknowledged)
        })
}

fn main() -> ExitCode {
    let kcp = protocol::<kcp::KcpEnd>("kcp").setting("mtu", 1400, 50..=400).setting("fast", 0, 0..=1);
    let tcp = protocol::<tcp::TcpEnd>("smoltcp").setting("buffer", 4096, 500..=4096);
    kcp.also(tcp).main()
}
