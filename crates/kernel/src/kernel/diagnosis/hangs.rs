//! Recognises the usual causes of a hang in the state in which a run ended.
//!
//! A cause is named only if the stuck programs wait for it: it is on one of their nodes, or on a node from which they
//! await a reply, directly or through other nodes. Idle connections are everywhere, and explain nothing.

use super::BlockedTransfer;
use super::narration::{direction, error_text};
use super::snapshot::wait_kind;
use super::stacks::StackId;
use crate::kernel::base::{ObjectId, READABLE, WRITABLE};
use crate::kernel::threads::ThreadState;
use crate::kernel::{Kernel, SystemCall, pseudo};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::explanation::WaitKind;
use seedfast_sim::{BTreeMap, BTreeSet};

/// The time in nanoseconds from which a wait or a loop counts as lasting.
const LASTING: u64 = 1_000_000_000;
/// The time in nanoseconds that few timeouts of requests exceed.
const LONGEST_TIMEOUT: u64 = 30 * LASTING;
/// Number of calls without a wait from which a thread counts as looping.
const BUSY_CALLS: u64 = 1_000;

/// The node and the port of one end of a connection, and those of its peer.
type ConnectionEnds = [(u8, u16); 2];

/// One end of a TCP connection.
struct ConnectionSide {
    ends: ConnectionEnds,
    /// Descriptions of a read and a write that have been blocked for long.
    reader: Option<String>,
    writer: Option<String>,
    /// Whether a thread is in a read of it, and whether that has no timeout.
    is_in_read: bool,
    is_read_endless: bool,
    /// Whether no other thread of the node accepts connections or polls, so that such a read holds up all requests.
    holds_up_node: bool,
    /// How long ago this end, which has opened the connection, sent a request to which nothing has replied.
    request_age: Option<u64>,
}

/// A request on which a stuck program has waited without a timeout.
pub struct EndlessWait {
    pub client: u8,
    pub server: u8,
}

/// What the stuck programs wait for.
#[derive(Default)]
pub struct HangAnalysis {
    /// Their nodes, and those from which they await a reply.
    pub awaited: PeerSet,
    pub causes: Vec<String>,
    pub unanswered: Vec<EndlessWait>,
}

/// Finds what the nodes `stuck` wait for. Each kernel comes with the times of its turns, and the run ended at `end`.
pub fn analyse_hang(kernels: &mut [(&mut Kernel, &[u64])], stuck: PeerSet, end: u64) -> HangAnalysis {
    // Each edge leads from a node to one that it waits for.
    let (mut sides, mut edges) = (Vec::new(), Vec::new());
    for (kernel, times) in kernels.iter_mut() {
        let now = kernel.caller.now() + end.saturating_sub(times[times.len() - 1]);
        let pending = kernel.network.unanswered_requests().map(|request| (request.peer, request.since));
        // A client with timeouts closes the connection, and may be between two attempts.
        let requests = pending.chain(kernel.network.given_up_requests().iter().copied());
        let recent = requests.filter(|(_, since)| since + LONGEST_TIMEOUT >= now);
        edges.extend(recent.map(|(peer, _)| (kernel.setup.node, peer)));
        if kernel.supervisor.is_running {
            sides.extend(kernel.connection_sides(&|turn| times[turn as usize] + LASTING <= end, now));
        }
    }
    let is_stuck = |node: u8| stuck.contains(NodeId(node));
    let is_awaited = |side: &&ConnectionSide| {
        let node = side.ends[0].0;
        let is_only_one = || sides.iter().filter(|other| other.ends[0].0 == node).count() == 1;
        side.writer.is_some()
            || side.request_age.is_some()
            || (side.is_in_read && (side.holds_up_node || is_stuck(node)))
            || (side.reader.is_some() && is_stuck(node) && is_only_one())
    };
    let waits = Vec::from_iter(sides.iter().filter(is_awaited));
    edges.extend(waits.iter().map(|side| (side.ends[0].0, side.ends[1].0)));
    let mut awaited = stuck;
    while let Some((_, next)) =
        edges.iter().find(|(from, to)| awaited.contains(NodeId(*from)) && !awaited.contains(NodeId(*to)))
    {
        awaited = awaited.with(NodeId(*next));
    }

    let mut analysis = HangAnalysis { awaited, ..HangAnalysis::default() };
    for (kernel, times) in kernels.iter_mut() {
        if kernel.supervisor.is_running && awaited.contains(NodeId(kernel.setup.node)) {
            let lasts = |turn: u64| times[turn as usize] + LASTING <= end;
            analysis.causes.extend(kernel.explain_deadlock());
            analysis.causes.extend(kernel.async_deadlock(&lasts));
            analysis.causes.extend(kernel.busy_loops(&lasts));
        }
    }
    for side in waits.into_iter().filter(|side| awaited.contains(NodeId(side.ends[0].0))) {
        let [own, other] = side.ends;
        analysis.causes.extend(side.cause(sides.iter().find(|peer| peer.ends == [other, own])));
        let is_endless = side.is_read_endless || side.request_age.is_some_and(|age| age > LONGEST_TIMEOUT);
        if is_endless
            && is_stuck(own.0)
            && own.0 != other.0
            && usize::from(other.0) < kernels[0].0.cluster.names.len()
        {
            analysis.unanswered.push(EndlessWait { client: own.0, server: other.0 });
        }
    }
    analysis
}

impl ConnectionSide {
    fn cause(&self, peer: Option<&ConnectionSide>) -> Option<String> {
        match (&self.reader, &self.writer, peer.map(|peer| &peer.writer)) {
            (_, Some(one), Some(Some(two))) => (self.ends[0] < self.ends[1])
                .then(|| format!("both peers wait to write, and neither reads:\n  {one}\n  {two}")),
            (_, Some(one), Some(None)) => {
                Some(format!("a write waits for a peer that does not read:\n  {one}"))
            }
            (Some(one), _, None) => Some(format!(
                "a read waits on a connection whose peer is gone (half-open), or never accepted it:\n  {one}"
            )),
            _ => None,
        }
    }
}

impl Kernel {
    pub(super) fn host_label(&self) -> String {
        self.cluster.names[usize::from(self.setup.node)].clone()
    }

    /// Records whether a read or a write of a socket could transfer nothing.
    pub(super) fn record_blocked(&mut self, thread: usize, call: &SystemCall, is_blocked: bool) {
        let (Some(writes), Some((id, true))) = (direction(call), self.file_or_socket(call.arguments[0]))
        else {
            return;
        };
        if !is_blocked {
            self.diagnosis().program.blocked.remove(&(id, writes));
        } else if !self.diagnosis().program.blocked.contains_key(&(id, writes)) {
            let blocked = BlockedTransfer { turn: self.caller.turn, stack: self.stack_id(thread) };
            self.diagnosis().program.blocked.insert((id, writes), blocked);
        }
    }

    /// Gives a blocked transfer the final stack of its thread, which has the frames of an interpreter.
    pub(super) fn relocate_blocked(&mut self, call: &SystemCall, stack: StackId) {
        if let (Some(writes), Some((id, _))) = (direction(call), self.file_or_socket(call.arguments[0])) {
            self.diagnosis().program.blocked.entry((id, writes)).and_modify(|blocked| blocked.stack = stack);
        }
    }

    /// Returns the sockets that threads are reading with whether that has no timeout, and whether any thread serves.
    fn blocked_reads(&self) -> (BTreeMap<ObjectId, bool>, bool) {
        let (mut reads, mut serves) = (BTreeMap::new(), false);
        for process in self.processes() {
            for (_, record) in process.threads.records() {
                let ThreadState::Waiting(call, state) = record.state else { continue };
                serves |= wait_kind(&call) == WaitKind::Poll;
                let read = process.descriptors.open().find(|(fd, _)| *fd as usize == call.arguments[0]);
                if let Some((_, id)) = read.filter(|_| direction(&call) == Some(false)) {
                    reads.insert(id, state.next_attempt().is_none());
                }
            }
        }
        (reads, serves)
    }

    /// `end` is the end of the run by the node's monotonic clock.
    fn connection_sides(&mut self, lasts: &dyn Fn(u64) -> bool, end: u64) -> Vec<ConnectionSide> {
        let open = self.processes().flat_map(|process| process.descriptors.open());
        let objects: BTreeSet<_> = open.map(|(_, id)| id).collect();
        let (reads, serves) = self.blocked_reads();
        let (tasks, now, host, mut sides) =
            (self.task_waits(), self.caller.now(), self.host_label(), Vec::new());
        for id in objects {
            let (Some(ends), Some((ready, _))) =
                (self.network.connection_ends(&self.objects, id), self.readiness(id, now))
            else {
                continue;
            };
            let request = self.network.unanswered_requests().find(|request| request.object == Some(id));
            let (object, diagnosis) = (self.describe_object(id), &*self.diagnosis());
            let blocked = |event, awaited| {
                let call = diagnosis
                    .program
                    .blocked
                    .get(&(id, event == WRITABLE))
                    .map(|call| (call.turn, call.stack));
                // An async runtime does not attempt a call that it expects to block.
                let task = tasks.iter().find(|task| task.wait == awaited).map(|task| (task.turn, task.stack));
                let (_, stack) = call.or(task).filter(|(turn, _)| ready & event == 0 && lasts(*turn))?;
                let doubt = if call.is_some() { "" } else { "probably " };
                Some(format!("{host}, {object}, {doubt}{}", diagnosis.stacks.location(stack)))
            };
            let reader = blocked(READABLE, WaitKind::Read);
            let read = reads.get(&id).filter(|_| reader.is_some());
            sides.push(ConnectionSide {
                ends,
                is_in_read: read.is_some(),
                is_read_endless: read == Some(&true),
                holds_up_node: !serves,
                request_age: request.map(|request| end.saturating_sub(request.since)),
                reader,
                writer: blocked(WRITABLE, WaitKind::Write),
            });
        }
        sides
    }

    fn busy_loops(&mut self, lasts: &dyn Fn(u64) -> bool) -> Vec<String> {
        let mut causes = Vec::new();
        for thread in self.started_threads() {
            let activity = self.activity(thread);
            let is_busy = activity.streak >= BUSY_CALLS || activity.call.number == pseudo::ENDLESS_LOOP;
            if !is_busy || !lasts(activity.streak_turn) {
                continue;
            }
            let current = activity.call.number;
            let repeated =
                activity.last_result.filter(|(call, _)| call.number == current).map(|(call, result)| {
                    let result = if result < 0 { error_text(result) } else { result.to_string() };
                    format!("\n  it repeats {}, which returns {result}", self.call_label(&call))
                });
            let stack = self.final_stack_id(thread);
            let location = self.diagnosis().stacks.location(stack);
            let (host, name) = (self.host_label(), self.thread_label(thread));
            causes.push(format!(
                "a busy loop: thread {name} of {host} never waits, {location}{}",
                repeated.unwrap_or_default()
            ));
        }
        causes
    }

    fn async_deadlock(&mut self, lasts: &dyn Fn(u64) -> bool) -> Option<String> {
        let (mut seen, mut lines) = (BTreeSet::new(), String::new());
        for task in self.task_waits().iter().filter(|task| task.wait == WaitKind::Lock && lasts(task.turn)) {
            let location = self.diagnosis().stacks.location(task.stack);
            if seen.insert(location.clone()) {
                lines += &format!("\n  {location}");
            }
        }
        let (host, guess) = (self.host_label(), if seen.len() > 1 { ", as in a cycle of locks" } else { "" });
        (!seen.is_empty()).then(|| {
            format!(
                "tasks of {host} wait for async locks that are not released{guess}; the oldest first:{lines}"
            )
        })
    }
}
