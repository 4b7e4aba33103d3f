//! Starts a node's program, restarts it as systemd or Kubernetes would, and reports its exits.

use super::CallStop::{self, Ended};
use super::operator::FailureCount;
use super::{CallResult, Kernel, ProgramRole};
use crate::kernel::base::MILLI;
use crate::platform::{PANICKED, ProgramMain};
use seedfast_sim::{
    AimedCrash, FailureName, Fault, Formatted, KernelNotice, KillCause, Loss, ProgramFault, received_fault,
};

/// The interval in which a program that waits for the heal checks for it.
const POLL: u64 = 250 * MILLI;
/// The same for one that waits until servers are ready.
const READINESS_POLL: u64 = 10 * MILLI;
/// The same for a judge that waits for the other programs after the heal.
const JUDGE_POLL: u64 = 50 * MILLI;
/// The time that servers without a sign of readiness have before a step after the boot.
const BOOT_TIME: u64 = 100 * MILLI;

/// A change of a node's program, other than its preparation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProgramEvent {
    Started,
    Ended,
}

impl ProgramEvent {
    /// Returns the event that a notice of the kernel reports.
    pub fn of_line(line: &[u8]) -> Option<Self> {
        match KernelNotice::of_bytes(line)? {
            KernelNotice::Started => Some(Self::Started),
            KernelNotice::Exited(_) | KernelNotice::Killed(_) => Some(Self::Ended),
            _ => None,
        }
    }
}

#[derive(Default)]
pub(super) struct Supervisor {
    pub(super) is_running: bool,
    /// Whether what runs is the preparation of the disk.
    pub(super) is_preparing: bool,
    /// Whether the preparation has just ended, so that the program itself is next.
    has_prepared: bool,
    /// Whether an executable that should serve has ended by itself, with success.
    pub(super) has_server_quit: bool,
    /// Whether a panic of the running program was reported, and has taken its course.
    pub(super) has_panicked: bool,
    pub(super) start_at: Option<u64>,
    /// When the driver of the program needs a turn.
    pub(super) drive_at: Option<u64>,
    /// When a program that was asked to terminate is killed.
    pub(super) kill_at: Option<u64>,
    pub(super) crashes: AwaitedCrashes,
    /// When the warm-up ends, if this is the node's first incarnation.
    pub(super) warm_up_ends: u64,
    /// When to check again whether the audit is due.
    audit_at: Option<u64>,
    pub(super) failures: FailureCount,
}

/// The crashes that await a program.
#[derive(Default)]
pub(super) struct AwaitedCrashes {
    /// The one for the running program.
    pub(super) current: Option<AimedCrash>,
    /// The one for its next start.
    pub(super) next: Option<AimedCrash>,
}

impl Supervisor {
    pub(super) fn deadline(&self) -> Option<u64> {
        self.start_at.or(self.kill_at).into_iter().chain(self.audit_at).chain(self.drive_at).min()
    }

    pub(super) fn is_starting(&self) -> bool {
        self.start_at.is_some() || self.is_preparing
    }
}

impl Kernel {
    /// Begins an incarnation. The connections and the page cache are still there, unless the power was lost.
    pub(super) fn boot(&mut self) {
        let warm_up_ends = if self.turn.incarnation.0 == 1 {
            self.caller.now() + self.cluster.supervision.warm_up
        } else {
            0
        };
        self.discard_processes();
        self.supervisor = Supervisor {
            crashes: AwaitedCrashes { current: None, next: self.supervisor.crashes.next },
            warm_up_ends,
            ..Supervisor::default()
        };
        // A crash may have dropped the report of this node.
        self.console.failures.clear();
        self.sockets().reset_connections();
        self.mount(false);
        self.note_end();
        let delay = match (self.turn.incarnation.0, self.setup.role) {
            (1, _) if self.setup.lifecycle.policy.follows_boot => BOOT_TIME,
            (1, role) if role.is_in_boot() => 0,
            (1, _) => self.cluster.supervision.warm_up,
            _ => self.cluster.supervision.restart_delay,
        };
        let starts = self.setup.launch.is_some() && !self.setup.is_driven;
        self.supervisor.start_at = starts.then_some(self.caller.now() + delay);
    }

    /// Discards what a loss of power destroys.
    pub fn lose_power(&mut self) {
        self.note_end();
        self.note_unavailable();
        self.network.lose_power();
        self.leave_volumes();
        self.with_files(|call| call.lose_unsynced_changes());
    }

    /// Replaces a disk that was lost, and returns the contents of the new one.
    pub fn lose_disk(&mut self) -> Formatted {
        self.setup.preparation = self.setup.preparation_after_loss.take().or(self.setup.preparation.take());
        self.note_damage();
        self.leave_volumes();
        self.format()
    }

    pub(super) fn supervise(&mut self) {
        let now = self.caller.now();
        if self.supervisor.kill_at.is_some_and(|at| at <= now) {
            self.kill(KillCause::SIGKILL);
        }
        if self.setup.audit.is_some() && self.supervisor.audit_at.is_none_or(|at| at <= now) {
            self.poll_audit(now);
        }
        if self.supervisor.start_at.is_none_or(|at| now < at) {
            return;
        }
        let clients_run =
            self.progress.unfinished.borrow().iter().any(|(_, role)| *role == ProgramRole::Client);
        let is_judge = self.setup.role == ProgramRole::Judge;
        if self.setup.role == ProgramRole::AfterHeal
            && (clients_run || !self.progress.recovery.is_healed.get() || !self.may_examine())
        {
            self.supervisor.start_at = Some(now + POLL);
        } else if is_judge && !(self.is_judge_due() && self.may_examine()) {
            // What is left of the run may be short.
            self.supervisor.start_at =
                Some(now + if self.progress.recovery.is_healed.get() { JUDGE_POLL } else { POLL });
        } else if is_judge && self.progress.judge_input.files.get().is_none() {
            self.notice(KernelNotice::JudgeIsDue);
            self.supervisor.start_at = Some(now + MILLI);
        } else if self.awaits_settling() {
            self.supervisor.start_at = Some(now + POLL);
        } else if self.is_held_down() {
            self.supervisor.start_at = None;
        } else if self.is_held_back() {
            self.supervisor.start_at = Some(now + READINESS_POLL);
        } else if let Some(later) = self.held_down_until(now) {
            self.supervisor.start_at = Some(later);
        } else if let Err(what) = self.files.mount_subpaths() {
            self.violate(FailureName::Unsupported, &what);
        } else if let Some(launch) = self.setup.launch.clone() {
            (self.supervisor.start_at, self.supervisor.is_running) = (None, true);
            self.supervisor.crashes.current = self.supervisor.crashes.next.take();
            let is_due = !self.files.is_prepared() && !self.supervisor.has_prepared;
            let preparation = self.setup.preparation.clone().filter(|_| is_due);
            self.supervisor.is_preparing = preparation.is_some();
            self.begin_start_record(self.supervisor.has_prepared && !self.files.is_prepared());
            if matches!(launch.main, ProgramMain::Executable(_)) {
                self.clean_up_for_restart();
            }
            self.start_main_thread(preparation.unwrap_or(launch));
            self.note_start();
            self.open_console();
            if is_judge {
                self.open_judge_input();
            }
            let is_setup = self.supervisor.is_preparing;
            self.notice(if is_setup { KernelNotice::SetupStarted } else { KernelNotice::Started });
        }
    }

    /// Does for an executable what a host does between two starts.
    fn clean_up_for_restart(&mut self) {
        self.assign_first_ids();
        if self.setup.role == ProgramRole::Server {
            for path in self.files.remove_torn_pid_files() {
                self.notice(format_args!("removed the incomplete pid file {path}"));
            }
        }
    }

    pub fn has_server_quit(&self) -> bool {
        self.supervisor.has_server_quit
    }

    /// Replaces a server with its audit, if the faults and all clients have ended.
    fn poll_audit(&mut self, now: u64) {
        let clients_run = self
            .progress
            .unfinished
            .borrow()
            .iter()
            .any(|(_, role)| matches!(role, ProgramRole::Client | ProgramRole::AfterHeal));
        if clients_run || !self.progress.recovery.is_healed.get() || !self.may_examine() {
            self.supervisor.audit_at = Some(now + POLL);
            return;
        }
        if self.supervisor.is_running {
            self.end_program(false);
        }
        self.notice(KernelNotice::StoppedForAudit);
        (self.setup.launch, self.setup.preparation) = (self.setup.audit.take(), None);
        self.dismiss_operator();
        self.supervisor = Supervisor { start_at: Some(now), ..Supervisor::default() };
    }

    /// Carries out a command of the schedule.
    pub(super) fn command(&mut self, command: &[u8]) {
        // A node that was paused receives the commands of that time only when the quiet stretch resumes it.
        if self.progress.strikes.is_quiet.get() {
            return;
        }
        let fault = received_fault(self.setup.node, command);
        if let Some(Fault::Strike(strike)) = fault {
            return self.strike(strike);
        }
        let command = String::from_utf8_lossy(command);
        match fault.and_then(|fault| fault.program().cloned()) {
            Some(ProgramFault::CrashInWrite(crash)) if crash.is_for_next_start => self.supervisor.crashes.next = Some(crash),
            Some(ProgramFault::LastCrashPoint) => self.with_files(|call| call.pass_crash_point()),
            _ if !self.supervisor.is_running => {}
            Some(ProgramFault::Terminate) => self.signal_program(libc::SIGTERM),
            Some(ProgramFault::Signal { number }) => self.signal_program(number.into()),
            Some(ProgramFault::CrashInWrite(crash)) => self.supervisor.crashes.current = Some(crash),
            _ => self.violate(
                FailureName::Schedule,
                &format!("`{command}` is neither `signal NUMBER` nor `kill after COUNT` nor `power off after COUNT`"),
            ),
        }
    }

    /// Sends a signal to the first process. SIGTERM stands for the program's stop signal.
    pub(super) fn signal_program(&mut self, signal: i32) {
        let policy = self.setup.lifecycle.policy;
        let is_stop = matches!(signal, libc::SIGTERM | libc::SIGINT);
        if is_stop {
            let at = self.caller.now() + policy.grace;
            self.supervisor.kill_at.get_or_insert(at);
        }
        let signal = if signal == libc::SIGTERM { policy.stop_signal } else { signal };
        self.notice(KernelNotice::ReceivedSignal(signal));
        if !(is_stop && self.signal_behind_shell(signal)) {
            // It does not matter here whether the signal ends the program.
            let _ = self.raise(signal);
        }
    }

    pub(super) fn crash_in_call(&mut self, loss: Loss) -> CallStop {
        self.note_crash_in_call(loss);
        let stop = if loss == Loss::Power { self.power_off() } else { self.kill(KillCause::SIGKILL) };
        // Clients expect the servers to be up after the warm-up.
        if self.caller.now() < self.supervisor.warm_up_ends {
            self.supervisor.start_at = Some(self.caller.now());
        }
        stop
    }

    /// Loses the power within a call. The world can crash a node only between outputs, and most changes have none.
    fn power_off(&mut self) -> CallStop {
        self.lose_power();
        // Its descriptors are not closed, so peers receive nothing.
        self.discard_processes();
        self.sockets().reset_connections();
        let stop = self.kill(KillCause::PowerLoss);
        self.mount(true);
        stop
    }

    pub(super) fn kill(&mut self, cause: KillCause) -> CallStop {
        self.end_program(true);
        self.notice(KernelNotice::Killed(cause));
        Ended
    }

    pub(super) fn end_by_signal(&mut self, signal: i32) {
        let was_asked = self.supervisor.kill_at.is_some();
        let cause = KillCause::Signal(signal);
        self.kill(cause);
        if !was_asked {
            self.apply_restart_policy(true, &format!("was {}", KernelNotice::Killed(cause)));
        }
    }

    pub(super) fn exit(&mut self, status: i32) -> CallResult {
        let (was_asked, was_preparing) = (self.supervisor.kill_at.is_some(), self.supervisor.is_preparing);
        let was_function = !self.caller.process.space.has_own_runtime();
        let has_detached = status == 0 && !was_asked && !was_preparing && self.leaves_daemon();
        if was_preparing && status == 0 {
            self.files.mark_prepared();
        }
        if was_preparing {
            // The start goes on with the program itself.
            self.supervisor.crashes.next = self.supervisor.crashes.next.or(self.supervisor.crashes.current);
        }
        let has_met_disk_error = self.files.has_met_disk_error();
        let may_panic = self.cluster.supervision.tolerance.allows_panics || self.supervisor.has_panicked;
        self.end_program(status != 0 || was_asked);
        self.notice(KernelNotice::Exited(status));
        if !was_asked && !was_preparing {
            self.apply_restart_policy(status != 0, &format!("exited with status {status}"));
        }
        let has_quit = status == 0 && !was_asked && !was_preparing && !was_function;
        let has_failed = status != 0 || (has_quit && self.restart_after_fault(has_met_disk_error));
        if status == PANICKED && was_function && !may_panic {
            // The program has a panic hook of its own.
            self.violate(FailureName::Panic, "its main thread panicked");
        }
        if has_detached {
            self.violate(
                FailureName::Ready,
                "went into the background; give it the option that keeps it in the foreground",
            );
        } else if was_preparing {
            // A preparation that was killed just before its end may fail from then on, although its work is done.
            (self.supervisor.start_at, self.supervisor.has_prepared) = (Some(self.caller.now()), true);
        } else if self.setup.is_driven {
            // Its driver decides whether it starts again.
        } else if has_failed
            && !was_asked
            && (self.progress.recovery.is_healed.get() || self.cluster.supervision.readiness.is_calm_boot)
        {
            if self.count_failure(!was_function) {
                self.give_up(status);
            }
        } else if status == 0 && self.setup.audit.is_none() {
            let was_awaited =
                self.progress.unfinished.borrow().iter().any(|(node, _)| *node == self.setup.node);
            self.supervisor.has_server_quit = !(was_awaited || was_asked || was_function)
                && self.setup.role == ProgramRole::Server
                && self.supervisor.start_at.is_none();
            if self.supervisor.start_at.is_none() {
                self.note_finished();
            }
            self.progress.unfinished.borrow_mut().retain(|(node, _)| *node != self.setup.node);
        }
        Err(Ended)
    }

    /// Whether the first process of a server ends during the warm-up, while its children run.
    fn leaves_daemon(&mut self) -> bool {
        self.cluster.supervision.readiness.has_sign(self.setup.node)
            && self.caller.now() < self.supervisor.warm_up_ends
            && self.setup.role != ProgramRole::OneShot
            && self.has_descendants()
    }

    fn give_up(&mut self, status: i32) {
        self.supervisor.start_at = None;
        if !self.cluster.supervision.tolerance.allows_crash_loops {
            let when =
                if self.progress.recovery.is_healed.get() { " after all faults had ended" } else { "" };
            let what =
                format!("failed {} times{when}, last with status {status}", self.supervisor.failures.all);
            self.violate(FailureName::CrashLoop, &what);
        }
    }

    pub(super) fn end_program(&mut self, restarts: bool) {
        self.flush_console();
        self.with_files(|call| call.release_files());
        self.end_bridges();
        self.close_all();
        self.note_closed_connections(restarts);
        self.note_end();
        self.discard_processes();
        let restarts = restarts && !self.setup.is_driven;
        let start_at = restarts.then_some(self.caller.now() + self.cluster.supervision.restart_delay);
        self.supervisor = Supervisor {
            start_at,
            crashes: AwaitedCrashes { current: None, next: self.supervisor.crashes.next },
            warm_up_ends: self.supervisor.warm_up_ends,
            audit_at: self.supervisor.audit_at,
            failures: self.supervisor.failures,
            ..Supervisor::default()
        };
    }
}
