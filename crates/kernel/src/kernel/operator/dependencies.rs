//! Decides whether a program that has ended by itself did so because a server that it needs is unavailable.
//!
//! An executable depends on the servers in its `after`, and on those to which it has connected since its start.

use crate::kernel::base::MILLI;
use crate::kernel::network::{DialResult, UNREACHABLE_AFTER};
use crate::kernel::{Kernel, ProgramRole, ReadySign};
use seedfast_boundary::{NodeId, PeerSet};

/// The delay after the first failure for which a dependency is responsible. It doubles with each further one.
const FIRST_DELAY: u64 = 10 * MILLI;
/// The time for which a program may fail in a boot without faults while its dependencies start.
const BOOT_PATIENCE: u64 = 60_000 * MILLI;

/// The failures of a program since the faults ended.
#[derive(Clone, Copy, Default)]
pub(in crate::kernel) struct FailureCount {
    pub(in crate::kernel) all: u32,
    /// Those at which all of its dependencies were available.
    own: u32,
    first_at: Option<u64>,
    awaits_settling: bool,
}

impl Kernel {
    /// Returns the servers that the program needs, and could not use since its latest start.
    pub fn unavailable_dependencies(&self) -> PeerSet {
        let rules = &self.cluster.supervision.readiness;
        let readiness = &self.progress.readiness;
        let is_down = |node: u8| {
            readiness.pending.get().contains(NodeId(node)) || readiness.availability.of(node).is_recovering
        };
        let dialled = self.network.usage.peers.iter().filter(|((node, port), contact)| {
            is_down(*node)
                || match contact {
                    DialResult::Unanswered { since } => since + UNREACHABLE_AFTER <= self.caller.now(),
                    DialResult::Connected { ends } => *ends != readiness.availability.of(*node).ends,
                    DialResult::Refused => self.may_listen_later(*node, *port),
                }
        });
        // Every client waits for all servers at its first start, whether or not it uses them.
        let stated = rules.awaited[usize::from(self.setup.node)]
            .iter()
            .filter(|node| self.setup.role == ProgramRole::Server && is_down(node.0));
        dialled.map(|((node, _), _)| NodeId(*node)).chain(stated).collect()
    }

    /// Whether a server that has refused a connection may still be starting, although no sign of readiness shows that.
    fn may_listen_later(&self, node: u8, port: u16) -> bool {
        let rules = &self.cluster.supervision.readiness;
        let readiness = &self.progress.readiness;
        let had_port = || self.progress.ports.borrow().owners(port).contains(NodeId(node));
        match rules.sign(node) {
            None if rules.is_calm_boot => true,
            Some(sign) if sign.is_passive() => false,
            _ => readiness.availability.of(node).ends > 0 && had_port(),
        }
    }

    /// Whether a fault has kept the program from a server since its latest start. Unlike an unavailable dependency, this
    /// is never the case in a run without faults, in which a server may end after its work.
    pub(in crate::kernel) fn has_lost_dependency(&self) -> bool {
        if self.progress.strikes.reset_callers.get().contains(NodeId(self.setup.node)) {
            return true;
        }
        let rules = &self.cluster.supervision.readiness;
        let readiness = &self.progress.readiness;
        self.network.usage.peers.iter().any(|((node, _), contact)| {
            let server = readiness.availability.of(*node);
            let shows_recovery = rules.sign(*node).is_none_or(ReadySign::is_passive);
            match contact {
                DialResult::Unanswered { since } => since + UNREACHABLE_AFTER <= self.caller.now(),
                DialResult::Refused => server.ends > 0,
                DialResult::Connected { ends } => {
                    *ends != server.ends || (server.is_recovering && shows_recovery)
                }
            }
        })
    }

    /// Counts a failure after the faults, and returns whether the program is in a crash loop.
    ///
    /// A failure while a dependency is unavailable does not count, until the time for recovery is nearly over. Programs
    /// that fail for want of each other have no such excuse, because none of them is going to recover.
    pub(in crate::kernel) fn count_failure(&mut self, may_wait: bool) -> bool {
        let (now, own, length) = (self.caller.now(), NodeId(self.setup.node), self.crash_loop_length());
        let awaited = if may_wait { self.unavailable_dependencies() } else { PeerSet::default() };
        let rules = &self.cluster.supervision;
        let availability = &self.progress.readiness.availability;
        availability.update(own.0, |program| program.awaited = awaited);
        let is_excused = awaited.iter().any(|server| !availability.awaits(server, own));

        let failures = &mut self.supervisor.failures;
        failures.all += 1;
        failures.own += u32::from(!is_excused);
        if is_excused {
            let delay = (FIRST_DELAY << (failures.all - failures.own).min(16)).min(rules.longest_backoff);
            self.supervisor.start_at = self.supervisor.start_at.map(|at| at.max(now + delay));
        }
        let is_boot = rules.readiness.is_calm_boot;
        let boot_deadline = *failures.first_at.get_or_insert(now) + BOOT_PATIENCE;
        let is_overdue =
            if is_boot { boot_deadline <= now } else { self.progress.recovery.is_nearly_over.get() };
        let is_looping = failures.own >= length || (failures.all >= length && is_overdue);
        if failures.all >= length && self.setup.role == ProgramRole::Server {
            self.progress.recovery.has_suspect_server.set(true);
        }
        if is_looping && !is_boot && !self.progress.recovery.has_settled.get() {
            // A timestamp from a clock that was ahead may be the reason. Further starts would only cost time.
            *failures = FailureCount { awaits_settling: true, ..FailureCount::default() };
            self.notice(format_args!("stays down until no step of a clock can be the reason"));
            return false;
        }
        is_looping
    }

    /// Whether the program has failed although its dependencies were available, and no restart policy expects that.
    pub fn has_failed_unexpectedly(&self) -> bool {
        self.supervisor.failures.own > 0 && self.setup.lifecycle.policy.restart.is_none()
    }

    /// Whether the program has failed again and again, and gets its next chance when the run has settled.
    pub(in crate::kernel) fn awaits_settling(&self) -> bool {
        self.supervisor.failures.awaits_settling && !self.progress.recovery.has_settled.get()
    }

    /// Notes that the program has done its work and stays down, so that nothing should wait for it.
    pub(in crate::kernel) fn note_finished(&mut self) {
        self.progress.readiness.availability.update(self.setup.node, |program| {
            program.ends = program.ends.saturating_sub(1);
            program.is_recovering = false;
        });
    }

    /// Notes that the program is about to be discarded.
    pub(in crate::kernel) fn note_unavailable(&mut self) {
        if self.supervisor.is_running && !self.supervisor.is_preparing {
            self.progress.readiness.availability.update(self.setup.node, |program| {
                program.ends += 1;
                program.is_recovering = self.setup.role == ProgramRole::Server;
            });
        }
    }
}
