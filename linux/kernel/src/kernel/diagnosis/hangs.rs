//! Recognises the usual causes of a hang in the state in which a run ended.
//!
//! A cause is named only if the stuck programs wait for it: it is on one of their nodes, or on a node from which they
//! await a reply, directly or through other nodes. Idle connections are everywhere, and explain nothing.

use super::BlockedTransfer;
use super::narration::{direction, error_text};
use super::snapshot::{ASYNC_LOCK, SOCKET_READ, SOCKET_WRITE};
use crate::kernel::base::{ObjectId, READABLE, WRITABLE};
use crate::kernel::threads::ThreadState;
use crate::kernel::{Kernel, SystemCall};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::explanation::TrafficKind;
use std::collections::{BTreeMap, BTreeSet};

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
    /// When this end, which has opened the connection, sent a request to which nothing has replied.
    requested_at: Option<u64>,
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
        let requests = kernel.unanswered_requests(times);
        // A client with timeouts closes the connection, and may be between two attempts.
        let recent = requests.iter().filter(|(_, at)| **at + LONGEST_TIMEOUT >= end);
        edges.extend(recent.map(|([(own, _), (peer, _)], _)| (*own, *peer)));
        if kernel.supervisor.is_running {
            sides.extend(kernel.connection_sides(&|turn| times[turn as usize] + LASTING <= end, &requests));
        }
    }
    let is_stuck = |node: u8| stuck.contains(NodeId(node));
    let is_awaited = |side: &&ConnectionSide| {
        let node = side.ends[0].0;
        let is_only_one = || sides.iter().filter(|other| other.ends[0].0 == node).count() == 1;
        side.writer.is_some()
            || side.requested_at.is_some()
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
        let is_endless =
            side.is_read_endless || side.requested_at.is_some_and(|at| at + LONGEST_TIMEOUT < end);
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

/// Whether a call waits for new connections or for any of several descriptors.
fn is_serving(call: &SystemCall) -> bool {
    use libc::{SYS_accept, SYS_accept4, SYS_epoll_pwait, SYS_epoll_pwait2, SYS_epoll_wait};
    use libc::{SYS_io_uring_enter, SYS_poll, SYS_ppoll, SYS_pselect6, SYS_select};
    let polls =
        [SYS_epoll_wait, SYS_epoll_pwait, SYS_epoll_pwait2, SYS_poll, SYS_ppoll, SYS_select, SYS_pselect6];
    polls.contains(&call.number) || [SYS_accept, SYS_accept4, SYS_io_uring_enter].contains(&call.number)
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

    /// Returns the connections that this node has opened and on which it has sent last, with the time of that. For
    /// datagrams, the same holds of a pair of ports.
    fn unanswered_requests(&mut self, times: &[u64]) -> BTreeMap<ConnectionEnds, u64> {
        let (node, mut requests) = (self.setup.node, BTreeMap::new());
        for recorded in &self.diagnosis().actions {
            let Some(event) = &recorded.traffic else { continue };
            let [first, second] = event.channel.ends;
            let is_datagram = event.channel.stream.is_none();
            match event.kind {
                TrafficKind::Sent if event.is_opener => {
                    requests.insert([first, second], times[recorded.turn as usize]);
                }
                TrafficKind::Received if is_datagram => _ = requests.remove(&[second, first]),
                TrafficKind::Received | TrafficKind::Reset if event.is_opener => {
                    requests.remove(&[first, second]);
                }
                _ => {}
            }
        }
        requests.retain(|[(own, port), _], _| *own == node && *port != 0);
        requests
    }

    /// Returns the sockets that threads are reading with whether that has no timeout, and whether any thread serves.
    fn blocked_reads(&self) -> (BTreeMap<ObjectId, bool>, bool) {
        let (mut reads, mut serves) = (BTreeMap::new(), false);
        for process in self.processes() {
            for (_, record) in process.threads.records() {
                let ThreadState::Waiting(call, state) = record.state else { continue };
                serves |= is_serving(&call);
                let read = process.descriptors.open().find(|(fd, _)| *fd as usize == call.arguments[0]);
                if let Some((_, id)) = read.filter(|_| direction(&call) == Some(false)) {
                    reads.insert(id, state.next_attempt().is_none());
                }
            }
        }
        (reads, serves)
    }

    fn connection_sides(
        &mut self,
        lasts: &dyn Fn(u64) -> bool,
        requests: &BTreeMap<ConnectionEnds, u64>,
    ) -> Vec<ConnectionSide> {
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
            let (object, diagnosis) = (self.describe_object(id), &*self.diagnosis());
            let blocked = |event, awaited| {
                let call = diagnosis
                    .program
                    .blocked
                    .get(&(id, event == WRITABLE))
                    .map(|call| (call.turn, call.stack));
                // An async runtime does not attempt a call that it expects to block.
                let task =
                    tasks.iter().find(|task| task.awaited == awaited).map(|task| (task.turn, task.stack));
                let (_, stack) = call.or(task).filter(|(turn, _)| ready & event == 0 && lasts(*turn))?;
                let doubt = if call.is_some() { "" } else { "probably " };
                Some(format!("{host}, {object}, {doubt}{}", diagnosis.stacks.location(stack)))
            };
            let reader = blocked(READABLE, SOCKET_READ);
            let read = reads.get(&id).filter(|_| reader.is_some());
            sides.push(ConnectionSide {
                ends,
                is_in_read: read.is_some(),
                is_read_endless: read == Some(&true),
                holds_up_node: !serves,
                requested_at: requests.get(&ends).copied().filter(|_| ready & READABLE == 0),
                reader,
                writer: blocked(WRITABLE, SOCKET_WRITE),
            });
        }
        sides
    }

    fn busy_loops(&mut self, lasts: &dyn Fn(u64) -> bool) -> Vec<String> {
        let mut causes = Vec::new();
        for thread in self.started_threads() {
            let activity = self.activity(thread);
            if activity.streak < BUSY_CALLS || !lasts(activity.streak_turn) {
                continue;
            }
            let current = activity.call.number;
            let repeated =
                activity.last_result.filter(|(call, _)| call.number == current).map(|(call, result)| {
                    let result = if result < 0 { error_text(result) } else { result.to_string() };
                    format!("\n  it repeats {}, which returns {result}", self.call_label(&call))
                });
            let (host, name, location) =
                (self.host_label(), self.thread_label(thread), self.location_of(thread));
            causes.push(format!(
                "a busy loop: thread {name} of {host} never waits, {location}{}",
                repeated.unwrap_or_default()
            ));
        }
        causes
    }

    fn async_deadlock(&mut self, lasts: &dyn Fn(u64) -> bool) -> Option<String> {
        let (mut seen, mut lines) = (BTreeSet::new(), String::new());
        for task in self.task_waits().iter().filter(|task| task.awaited == ASYNC_LOCK && lasts(task.turn)) {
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
