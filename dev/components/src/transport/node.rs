//! The program of one node: it opens its transport, sends frames to all peers, and receives theirs.

use super::ledger::FrameLedger;
use super::{CLOSED, FLOOD, Phases, RECONNECT, TransportWorkload};
use seedfast_core::journal::DeviceOrigin;
use seedfast_core::runtime::{Alarm, Endpoint, Membership, Runtime, Stream, read};
use seedfast_core::transport::{HELLO, Identification, JournalId, Limits, Mesh};
use seedfast_core::{
    Buffer, ClusterId, Duration, Input, Instant, NodeId, ObservationKind, Outbox, PeerSet, Start,
};
use seedfast_scenarios::sampler::{MILLI, SECOND};
use seedfast_sim::Nanos;
use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

/// The transport's limits: small ones, which a few dozen frames reach.
const LIMITS: Limits = Limits {
    frame: 8 << 10,
    outgoing: 64 << 10,
    incoming: 32 << 10,
    hello: Duration::from_millis(300),
    min_delay: Duration::from_millis(5),
    max_delay: Duration::from_millis(300),
};
/// The maximum amount in flight to a node that reads nothing: the sender's queue and the additional part that short
/// frames may use, the receiver's queue with one read of 64 KiB beyond its limit, and the window of the stream.
const FLOODED: usize = (64 + 8 + 32 + 64 + 8 + 1024 + 64) << 10;
/// The maximum time until a node that has reopened its transport exchanges frames with every peer. It is shorter than
/// the longest delay before an attempt to connect, so the node must not wait for that delay.
const RECONNECTED: Nanos = 140 * MILLI;
/// Number of times that the first node reopens its transport in phase 1, and the time between them.
const FLAPS: u64 = 8;
const FLAP: Nanos = 40 * MILLI;
/// The time at which that begins, and the time at which a node's journal is newly formatted.
const FLAPPING: Nanos = 400 * MILLI;
pub(super) const REFORMATTED: Nanos = 1_100 * MILLI;
/// The time after which a stream without a hello is opened again.
const SILENT_AGAIN: Duration = Duration::from_millis(20);

pub(super) struct TransportSetup {
    pub(super) nodes: u8,
    pub(super) numbers: TransportWorkload,
    pub(super) phases: Phases,
}

struct TransportNode<R> {
    runtime: R,
    me: NodeId,
    setup: Rc<TransportSetup>,
    ledger: Rc<RefCell<FrameLedger>>,
    out: Outbox,
    violated: bool,
}

/// Runs until the end of the last phase, and then waits for the end of the run.
pub(super) async fn run<R: Runtime>(
    runtime: R,
    start: Start,
    setup: Rc<TransportSetup>,
    ledger: Rc<RefCell<FrameLedger>>,
) -> String {
    let (me, out) = (start.node, Outbox::new(false));
    if me.0 == setup.nodes - 1 {
        let heal = Instant::from_nanos(setup.phases.heal);
        for _ in 0..setup.numbers.silent {
            runtime.spawn(send_no_hello(runtime.clone(), heal));
        }
    }
    let mut node = TransportNode { runtime, me, setup, ledger, out, violated: false };
    loop {
        let now = node.now();
        if now >= node.setup.phases.end {
            break;
        }
        let next = node.next_opening(now).min(node.setup.phases.end);
        let until = next - node.closed_before(next);
        let mut mesh = match node.open(start.cluster, now).await {
            Ok(mesh) => mesh,
            Err(error) => return format!("{me} cannot open its transport: {error}"),
        };
        node.exchange(&mut mesh, Instant::from_nanos(until)).await;
        if me.0 == 0 && now >= node.setup.phases.reconnect && until > now + RECONNECTED {
            node.check_reconnected(now, until);
        }
        drop(mesh);
        node.runtime.sleep(Instant::from_nanos(next)).await;
    }
    let heal = node.setup.phases.heal;
    // Every pair of nodes has exchanged frames within the last second.
    let since = node.now().saturating_sub(SECOND).max(heal);
    node.check_peers(since);
    node.ledger.borrow_mut().done(me);
    std::future::pending().await
}

fn address(node: u8) -> String {
    format!("n{node}:7002")
}

/// Keeps a stream to the transport of the second node open that sends fewer bytes than a hello, until `until`. The
/// number of streams that a node accepts is limited, so that its peers must get the place of such a stream soon.
async fn send_no_hello<R: Runtime>(runtime: R, until: Instant) {
    while runtime.now().monotonic < until {
        if let Ok(mut stream) = runtime.connect(&address(1)).await {
            stream.write(&mut vec![0; runtime.choose(HELLO)]);
            let _ = read(&mut stream, &mut Vec::new(), 1).await;
        }
        runtime.sleep(runtime.now().monotonic + SILENT_AGAIN).await;
    }
}

impl<R: Runtime> TransportNode<R> {
    fn now(&self) -> Nanos {
        self.runtime.now().monotonic.as_nanos()
    }

    fn violation(&mut self, what: &str) {
        // The first violation ends the run.
        if !self.violated {
            self.violated = true;
            self.runtime.observe(ObservationKind::CONTRACT, format!("transport: {what}").as_bytes());
        }
    }

    /// Returns the next time at which this node closes its transport and opens it again.
    fn next_opening(&self, now: Nanos) -> Nanos {
        let TransportSetup { numbers, phases, .. } = &*self.setup;
        let mut times = Vec::new();
        if self.me.0 == 0 {
            times.extend((0..FLAPS).map(|flap| FLAPPING + flap * FLAP));
            times.extend((0..=numbers.reconnections).map(|count| phases.reconnect + count * RECONNECT));
        }
        if self.is_formatted_again() {
            times.push(REFORMATTED);
        }
        times.into_iter().filter(|time| *time > now).min().unwrap_or(Nanos::MAX)
    }

    /// Returns how long this node's transport stays closed before it is opened at `opening`.
    fn closed_before(&self, opening: Nanos) -> Nanos {
        let Phases { reconnect, end, .. } = self.setup.phases;
        let is_reconnection = self.me.0 == 0 && reconnect < opening && opening < end;
        if is_reconnection && (opening - reconnect) / RECONNECT % 2 == 1 { CLOSED } else { 0 }
    }

    /// Whether this node has the number `odd`, which is 0 if no node has it.
    fn is(&self, odd: u64) -> bool {
        self.me.0 > 0 && u64::from(self.me.0) == odd
    }

    fn is_formatted_again(&self) -> bool {
        let TransportWorkload { reformatted, replaced, .. } = self.setup.numbers;
        self.is(reformatted) || self.is(replaced)
    }

    /// Whether frames between this node and `peer` are never delivered, or need not be.
    fn is_excused(&self, peer: NodeId) -> bool {
        let TransportWorkload { stranger, reformatted, .. } = self.setup.numbers;
        let is_odd = |node: NodeId| node.0 > 0 && [stranger, reformatted].contains(&node.0.into());
        is_odd(self.me) || is_odd(peer)
    }

    fn peers(&self) -> Vec<NodeId> {
        (0..self.setup.nodes).map(NodeId).filter(|node| *node != self.me).collect()
    }

    async fn open(
        &mut self,
        cluster: ClusterId,
        now: Nanos,
    ) -> Result<Mesh<R>, seedfast_core::runtime::Error> {
        let TransportWorkload { stranger, replaced, .. } = self.setup.numbers;
        // The ids of the two clusters differ in one half only.
        let cluster = match self.is(stranger) {
            true => ClusterId(cluster.0 ^ 1 << (self.runtime.choose(2) * 127)),
            false => cluster,
        };
        let members = (0..self.setup.nodes).map(|node| (NodeId(node), address(node))).collect();
        let mut journal = JournalId { serial: 1000 + u64::from(self.me.0), origin: DeviceOrigin::Founding };
        if self.is_formatted_again() && now >= REFORMATTED {
            journal.serial += 1000;
            if self.is(replaced) {
                journal.origin = DeviceOrigin::Replacement;
            } else {
                self.ledger.borrow_mut().reformatted(self.me);
            }
        }
        let membership = Membership { cluster, me: self.me, members };
        let identification = Identification { journal, registry: "disk0".into() };
        Mesh::open_identified(&self.runtime, membership, LIMITS, identification).await
    }

    /// Sends and receives frames until `until`.
    async fn exchange(&mut self, mesh: &mut Mesh<R>, until: Instant) {
        let mut alarm = self.runtime.alarm();
        let (mut inputs, mut next) = (Vec::new(), self.runtime.now().monotonic);
        let flood = Instant::from_nanos(self.setup.phases.flood);
        let flooded = flood..flood + Duration::from_nanos(FLOOD);
        let reads_nothing = self.me.0 == self.setup.nodes - 1;
        loop {
            let now = self.runtime.now().monotonic;
            if now >= until {
                return;
            }
            alarm.set(Some(next.min(until)));
            let is_deaf = reads_nothing && flooded.contains(&now);
            let most = 1 + self.runtime.choose(16);
            let is_due = poll_fn(|cx| {
                let is_due = alarm.poll_due(cx).is_ready();
                let some = !is_deaf && mesh.poll_receive(cx, &mut inputs, most).is_ready();
                if is_due || some { Poll::Ready(is_due) } else { Poll::Pending }
            })
            .await;
            for input in inputs.drain(..) {
                self.receive(input);
            }
            mesh.reclaim(&mut self.out);
            if is_due {
                let now = self.runtime.now().monotonic;
                let floods = flooded.contains(&now) && !reads_nothing;
                self.send(mesh, floods);
                let pause = if floods { 1 } else { 5 + self.runtime.choose(30) as u64 };
                next = now + Duration::from_millis(pause);
            }
        }
    }

    fn receive(&mut self, input: Input) {
        if let Input::Receive { from, kind, group, frame } = input {
            let now = self.runtime.now().monotonic;
            let received = self.ledger.borrow_mut().receive(now, (from, self.me), kind, group, &frame);
            let is_stranger = [from, self.me]
                .iter()
                .any(|node| node.0 > 0 && u64::from(node.0) == self.setup.numbers.stranger);
            if let Err(what) = received {
                self.violation(&what);
            } else if is_stranger {
                self.violation(&format!("{} received a frame of {from}, of another cluster", self.me));
            }
        }
    }

    /// Sends a frame to each peer, or several long ones to the node that reads nothing.
    fn send(&mut self, mesh: &mut Mesh<R>, floods: bool) {
        for peer in self.peers() {
            let is_flooded = floods && peer.0 == self.setup.nodes - 1;
            let length = match (is_flooded, self.runtime.choose(12)) {
                (true, _) => LIMITS.frame as usize,
                (false, 0) => 10 + self.runtime.choose(LIMITS.frame as usize - 9),
                (false, _) => 10 + self.runtime.choose(300),
            };
            let frame = self.ledger.borrow_mut().send(self.me, peer, length);
            let before = mesh.counts().sent;
            mesh.send(PeerSet::one(peer), frame.kind, frame.group, Buffer::from(frame.bytes));
            let is_accepted = mesh.counts().sent > before;
            if is_flooded && is_accepted && !self.is_excused(peer) {
                let sum = self.ledger.borrow_mut().flood(self.me, peer, length);
                if sum > FLOODED {
                    let what = format!("{} accepted {sum} bytes for {peer}, which reads nothing", self.me);
                    self.violation(&what);
                }
            }
        }
    }

    /// Checks that frames have been exchanged with every peer since `since`.
    fn check_peers(&mut self, since: Nanos) {
        for peer in self.peers() {
            if !self.is_excused(peer) {
                let connected = self.ledger.borrow_mut().connected(self.me, peer, Instant::from_nanos(since));
                if let Err(what) = connected {
                    self.violation(&what);
                }
            }
        }
    }

    /// Judges whether every peer was connected in time after this node had reopened its transport at `opened`.
    fn check_reconnected(&mut self, opened: Nanos, now: Nanos) {
        for peer in self.peers() {
            if self.is_excused(peer) {
                continue;
            }
            let since = Instant::from_nanos(opened);
            let first = self.ledger.borrow().first_since(self.me, peer, since);
            let took = first.map(|first| first.since(since));
            if took.is_none_or(|took| took.as_nanos() > RECONNECTED) {
                let what = format!(
                    "{} reopened its transport at {since:?}, and {peer} was connected {}",
                    self.me,
                    took.map_or_else(
                        || format!("not within {}", Duration::from_nanos(now - opened)),
                        |took| format!("only after {took}")
                    )
                );
                self.violation(&what);
            }
        }
        self.ledger.borrow_mut().reconnected();
    }
}
