//! A small protocol on three nodes, each on its own thread, driven by the same loop as Paxos: the other two nodes write
//! each word of a node durably before they acknowledge it.

use crate::common::{Temporary, free_addresses};
use seedfast_core::codec::Reader;
use seedfast_core::id::{
    ClusterId, DeviceId, GroupId, Incarnation, Kind, NodeId, OperationId, PeerSet, TimerId,
};
use seedfast_core::input::{Input, Start};
use seedfast_core::outbox::Outbox;
use seedfast_core::process::Process;
use seedfast_core::runtime::clients::Clients;
use seedfast_core::runtime::drive::{DriveEnd, Ports, Stop, drive, start};
use seedfast_core::runtime::{Membership, Runtime};
use seedfast_core::storage::{Completion, Durability, Step};
use seedfast_core::time::{Duration, Now};
use seedfast_runtime_real::{Options, RealRuntime, run};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

const CLUSTER: ClusterId = ClusterId(3);
const NODES: u8 = 3;
/// Number of words that each node sends.
const WORDS: u32 = 200;
const WORD: Kind = Kind(1);
const ACKNOWLEDGED: Kind = Kind(2);
const RETRY: TimerId = TimerId(1);
const GIVE_UP: TimerId = TimerId(2);

/// Sends its words one after the other, and repeats each until both other nodes have acknowledged it.
#[derive(Default)]
struct Sender {
    /// Number of nodes whose words are all acknowledged. No message could tell a node that it may halt, because a halt
    /// can lose the last frames, as a crash does.
    finished: Arc<AtomicU8>,
    start: Option<Start>,
    word: u32,
    acknowledged: PeerSet,
    /// Words of other nodes that are being written and are not durable yet.
    writing: BTreeMap<u32, (NodeId, u32)>,
    next_op: u32,
    /// The last word of each node that is durable here.
    durable: BTreeMap<NodeId, u32>,
    bursts: u32,
    last_now: Option<Now>,
}

impl Sender {
    fn me(&self) -> NodeId {
        self.start.as_ref().map_or(NodeId(0), |start| start.node)
    }

    fn others(&self) -> PeerSet {
        PeerSet::first(NODES.into()).without(self.me())
    }

    fn send_word(&self, now: Now, out: &mut Outbox) {
        let frame = out.pool().copy_from(&self.word.to_le_bytes());
        let missing = PeerSet(self.others().0 & !self.acknowledged.0);
        out.send(missing, WORD, GroupId(0), frame);
        out.timer(RETRY, Some(now.monotonic + Duration::from_millis(20)));
    }
}

impl Process for Sender {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        assert!(self.last_now.is_none_or(|last| last.monotonic <= now.monotonic), "the clock stepped back");
        self.last_now = Some(now);
        match input {
            Input::Start(start) => {
                self.start = Some(start);
                self.word = 1;
                out.timer(GIVE_UP, Some(now.monotonic + Duration::from_secs(120)));
                self.send_word(now, out);
            }
            Input::Receive { from, kind: WORD, frame, .. } => {
                let word = Reader::new(&frame).u32().expect("a frame arrives as it was sent");
                if self.durable.get(&from) >= Some(&word) {
                    let frame = out.pool().copy_from(&word.to_le_bytes());
                    return out.send(PeerSet::one(from), ACKNOWLEDGED, GroupId(0), frame);
                }
                if self.writing.values().any(|writing| *writing == (from, word)) {
                    return;
                }
                let op = self.next_op;
                self.next_op += 1;
                self.writing.insert(op, (from, word));
                let (mut chain, mut bytes) = (out.chain(), out.buffer());
                bytes.resize(4096, word as u8);
                let at = (u64::from(from.0) * u64::from(WORDS) + u64::from(word) - 1) * 4096;
                chain.push(Step::Write { at, buffer: bytes.freeze() });
                let op = OperationId { incarnation: Incarnation(1), number: op };
                out.submit(op, DeviceId(0), chain, Durability::Durable);
            }
            Input::Completed { op, result } => {
                assert_eq!(result, Completion::Done);
                let (from, word) = self.writing.remove(&op.number).expect("each completes once");
                self.durable.insert(from, word);
                let frame = out.pool().copy_from(&word.to_le_bytes());
                out.send(PeerSet::one(from), ACKNOWLEDGED, GroupId(0), frame);
            }
            Input::Receive { from, kind: ACKNOWLEDGED, frame, .. } => {
                if Reader::new(&frame).u32() == Ok(self.word) {
                    self.acknowledged = self.acknowledged.with(from);
                }
                if self.word <= WORDS && self.acknowledged == self.others() {
                    self.word += 1;
                    self.acknowledged = PeerSet::EMPTY;
                    if self.word <= WORDS {
                        self.send_word(now, out);
                    } else {
                        self.finished.fetch_add(1, Ordering::Relaxed);
                    }
                }
            }
            Input::Timer { id: GIVE_UP } => out.halt("the words are not acknowledged in time"),
            Input::Timer { .. } if self.finished.load(Ordering::Relaxed) == NODES => {
                out.halt("all words are acknowledged");
            }
            Input::Timer { .. } if self.word <= WORDS => self.send_word(now, out),
            Input::Timer { .. } => out.timer(RETRY, Some(now.monotonic + Duration::from_millis(100))),
            Input::EndOfBurst => self.bursts += 1,
            _ => {}
        }
    }
}

async fn run_node(
    runtime: RealRuntime,
    membership: Membership,
    device: String,
    mut process: Sender,
) -> (DriveEnd, u32) {
    let device = runtime.device(&device).await.expect("it was made");
    let node = membership.me;
    let endpoint = runtime.endpoint(membership).await.expect("a free address");
    let (devices, clients, stop) = (vec![device], Clients::new(1), Stop::default());
    let start = start(&runtime, CLUSTER, node, &endpoint, &devices);
    let mut ports = Ports { endpoint, devices, clients, stop };
    let ended = drive(&runtime, &mut process, start, &mut ports, &mut ()).await;
    (ended, process.bursts)
}

#[test]
fn three_nodes_replicate_all_their_words_to_each_other() {
    let members: Vec<_> = (0..NODES).map(NodeId).zip(free_addresses(NODES.into())).collect();
    let capacity = u64::from(NODES) * u64::from(WORDS) * 4096;
    let files: Vec<_> =
        members.iter().map(|(node, _)| Temporary::device(&format!("sender-{node}"), capacity)).collect();
    let finished = Arc::new(AtomicU8::new(0));
    let threads: Vec<_> = members
        .iter()
        .zip(&files)
        .map(|((me, _), file)| {
            let (members, device, me) = (members.clone(), file.name(), *me);
            let process = Sender { finished: finished.clone(), ..Sender::default() };
            std::thread::spawn(move || {
                let membership = Membership { cluster: CLUSTER, me, members };
                run(Options::new(), move |runtime| run_node(runtime, membership, device, process))
                    .expect("a runtime")
            })
        })
        .collect();
    for thread in threads {
        let (ended, bursts) = thread.join().expect("no panic");
        assert_eq!(ended, DriveEnd::Halted("all words are acknowledged".into()));
        assert!(bursts > WORDS / 2, "{bursts} bursts");
    }
    for (file, (me, _)) in files.iter().zip(&members) {
        let bytes = std::fs::read(&file.0).expect("the device's file");
        for (node, _) in members.iter().filter(|(node, _)| node != me) {
            for word in 1..=WORDS {
                let at = (usize::from(node.0) * WORDS as usize + word as usize - 1) * 4096;
                assert!(
                    bytes[at..at + 4096].iter().all(|byte| *byte == word as u8),
                    "{node}'s word {word} at {me}"
                );
            }
        }
    }
}
