//! A program that a driver of the cluster starts and stops in place of the supervisor, and feeds on its standard input.

use super::{Kernel, ProgramStart};
use seedfast_boundary::ObservationKind;
use seedfast_sim::{FailureRecord, KernelNotice};
use std::fmt;
use std::ops::RangeInclusive;

/// What drives the program of one node.
pub trait ProgramDriver {
    /// Offers a line of the standard output. One that the driver takes is not logged.
    fn take_line(&self, line: &[u8]) -> bool;

    /// Runs before and after the threads in every turn. Returns the time at which it needs a turn, on the node's clock.
    fn step(&self, program: &mut DrivenProgram<'_>) -> Option<u64>;

    /// May change what a process of the node is about to execute. A call that waits offers the same start again.
    fn change_start(&self, _start: &mut ProgramStart) {}

    /// Whether the driver decides what the crash of a process means, so that the kernel does not report it.
    fn judges_crashes(&self) -> bool {
        false
    }
}

/// What a driver can do with its node.
pub struct DrivenProgram<'a>(&'a mut Kernel);

impl Kernel {
    /// Whether the crash of an executable only ends its process.
    pub(super) fn allows_crashes(&self) -> bool {
        self.cluster.supervision.tolerance.allows_panics
            || self.driver.as_ref().is_some_and(|driver| driver.judges_crashes())
    }

    #[inline]
    pub(super) fn step_driver(&mut self) {
        if let Some(driver) = self.driver.clone().filter(|_| !self.supervisor.is_starting()) {
            self.supervisor.drive_at = driver.step(&mut DrivenProgram(self));
        }
    }
}

impl DrivenProgram<'_> {
    pub fn now(&self) -> u64 {
        self.0.caller.world_time
    }

    /// Returns the length of the warm-up. A driver must not keep it, because it changes when a boot has been measured.
    pub fn warm_up(&self) -> u64 {
        self.0.cluster.supervision.warm_up
    }

    /// Whether the faults have ended, including those that the first such call after the heal releases.
    pub fn may_read_finally(&mut self) -> bool {
        self.0.progress.recovery.is_healed.get() && self.0.may_examine()
    }

    pub fn was_heal_delayed(&self) -> bool {
        self.0.progress.recovery.costs.outage.get().is_some()
    }

    pub fn is_running(&self) -> bool {
        self.0.supervisor.is_running
    }

    /// Whether the program has not read all that was sent to it, also if it has ended since.
    pub fn has_unread_input(&self) -> bool {
        self.0.console.input.as_ref().is_some_and(|input| !input.is_empty())
    }

    /// Whether a thread waits for the next line.
    pub fn awaits_input(&self) -> bool {
        self.0.console.input.as_ref().is_some_and(|input| input.is_awaited(&self.0.objects))
    }

    /// Returns a host that has not replied to a request which was sent within these times, even if the program has
    /// stopped waiting.
    pub fn silent_peer(&self, sent: RangeInclusive<u64>) -> Option<String> {
        let request = self.0.network.unanswered_requests().find(|request| sent.contains(&request.since))?;
        self.0.cluster.names.get(usize::from(request.peer)).cloned()
    }

    /// Lets the program start once the servers are ready. The driver's next step is just before its first instruction.
    pub fn start(&mut self) {
        self.0.supervisor.start_at = Some(self.now());
    }

    /// Sends a line of less than `PIPE_BUF` bytes.
    pub fn send(&mut self, line: fmt::Arguments<'_>) {
        if let Some(input) = &self.0.console.input {
            input.write(&mut self.0.objects, format!("{line}\n").into_bytes());
            self.0.turn.is_cut_short = true;
        }
    }

    /// Logs a line as if the program had printed it.
    pub fn log(&mut self, line: &str) {
        self.0.out.observe(ObservationKind::LOG, |to| to.extend_from_slice(line.as_bytes()));
    }

    pub fn notice(&mut self, text: fmt::Arguments<'_>) {
        self.0.notice(text);
    }

    /// Ends all processes of the program, if it runs.
    pub fn stop(&mut self, why: &str) {
        self.end(KernelNotice::Other(&format!("stopped {why}")));
    }

    fn end(&mut self, notice: KernelNotice<'_>) {
        if self.is_running() {
            self.0.end_program(false);
            self.0.notice(notice);
            // The next turn sends the ends of its connections.
            self.0.turn.is_cut_short = true;
        }
    }

    /// Records the files that have changed since a time, unless more than the first process is left or other nodes can
    /// use them. The run does not depend on it.
    pub fn record_runner_exit(&mut self, since: u64, is_ignored: &dyn Fn(&str) -> bool) {
        if !self.0.has_other_processes() && !self.0.has_shared_volumes() {
            let wall_time = i128::from(since) + i128::from(self.0.caller.clock().wall_offset);
            let digest = self.0.files.digest_of_changes(wall_time, is_ignored);
            self.0.progress.activity.borrow_mut().runner_exit = Some((self.now(), digest));
        }
    }

    pub fn become_ready(&mut self) {
        self.0.become_ready();
    }

    /// Stops the program, and counts it as a client that has succeeded.
    pub fn finish(&mut self) {
        self.end(KernelNotice::WorkloadEnded);
        self.0.progress.unfinished.borrow_mut().retain(|(node, _)| *node != self.0.setup.node);
    }

    pub fn report(&mut self, failure: FailureRecord) {
        self.0.report(failure);
    }
}
