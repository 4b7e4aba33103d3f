//! Recognises the usual causes of a hang in the state in which a run ended.

use super::BlockedTransfer;
use super::narration::{direction, error_text};
use super::snapshot::{ASYNC_LOCK, SOCKET_READ, SOCKET_WRITE};
use crate::kernel::poll::{READABLE, WRITABLE};
use crate::kernel::{Kernel, SystemCall};
use std::collections::BTreeSet;

/// The time in nanoseconds from which a wait or a loop counts as lasting.
const LASTING: u64 = 1_000_000_000;
/// Number of calls without a wait from which a thread counts as looping.
const BUSY_CALLS: u64 = 1_000;

/// One end of a TCP connection.
struct ConnectionSide {
    /// The node and the port of this end, and those of its peer.
    ends: [(u8, u16); 2],
    /// Descriptions of a read and a write that have been blocked for long.
    reader: Option<String>,
    writer: Option<String>,
}

/// Returns a description of each cause. Each kernel comes with the times of its turns, and the run ended at `end`.
pub(crate) fn hang_causes(kernels: &mut [(&mut Kernel, &[u64])], end: u64) -> Vec<String> {
    let (mut causes, mut sides) = (Vec::new(), Vec::new());
    for (kernel, _) in kernels.iter().filter(|(kernel, _)| kernel.supervisor.has_server_quit) {
        causes.push(format!(
            "the server {} has exited with status 0, and so was not started again",
            kernel.host_label()
        ));
    }
    for (kernel, times) in kernels.iter_mut().filter(|(kernel, _)| kernel.supervisor.is_running) {
        let lasts = |turn: u64| times[turn as usize] + LASTING <= end;
        causes.extend(kernel.explain_deadlock());
        causes.extend(kernel.async_deadlock(&lasts));
        causes.extend(kernel.busy_loops(&lasts));
        sides.extend(kernel.connection_sides(&lasts));
    }
    for ConnectionSide { ends: [own, other], reader, writer } in &sides {
        let peer = sides.iter().find(|peer| peer.ends == [*other, *own]);
        causes.extend(match (reader, writer, peer.map(|peer| (&peer.reader, &peer.writer))) {
            (_, Some(one), Some((_, Some(two)))) => (own < other)
                .then(|| format!("both peers wait to write, and neither reads:\n  {one}\n  {two}")),
            (_, Some(one), Some(_)) => Some(format!("a write waits for a peer that does not read:\n  {one}")),
            (Some(one), _, None) => Some(format!(
                "a read waits on a connection whose peer is gone (half-open), or never accepted it:\n  {one}"
            )),
            _ => None,
        });
    }
    causes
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

    fn connection_sides(&mut self, lasts: &dyn Fn(u64) -> bool) -> Vec<ConnectionSide> {
        let objects: BTreeSet<_> = self.caller.open_descriptors().map(|(_, id)| id).collect();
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
            sides.push(ConnectionSide {
                ends,
                reader: blocked(READABLE, SOCKET_READ),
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
