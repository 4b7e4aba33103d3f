//! Runs the commands of an Antithesis test template. A plan requests them, and each starts as soon as the rules of its
//! kind allow, so that a shrunk or edited plan keeps those rules too.

use super::commands::CommandPurpose;
use crate::kernel::Kernel;
use crate::kernel::base::MILLI;
use crate::kernel::progress::TestRequest;
use seedfast_languages::PrintedError;
use seedfast_sim::{FailureName, FailureRecord, FailureRule};

pub const TEMPLATES: &str = "/opt/antithesis/test/v1";
/// The beginning of the line with which a program asks for some seconds without faults.
pub const STOP_REQUEST: &str = "stop faults for ";
/// The failure of a boot that has waited for `setup_complete` in vain.
pub const NO_SETUP: &str = "no program has reported `setup_complete`";
/// The time that programs have for that after all servers are ready.
const SETUP_TIME: u64 = 30_000 * MILLI;

impl Kernel {
    pub(super) fn step_tests(&mut self) {
        let progress = self.progress.clone();
        let mut tests = progress.operations.tests.borrow_mut();
        let readiness = &progress.readiness;
        let node = self.setup.node;
        let is_healed = progress.recovery.is_healed.get();
        if !tests.awaits_setup && tests.waiting.iter().chain(&tests.running).all(|one| one.node != node) {
            return;
        }
        self.poll_operator();
        if is_healed {
            tests.end_faults(self.cluster.supervision.needs_test_driver);
            if tests.is_idle() {
                // The world checks for the end of a run only after an observation.
                self.notice(format_args!("no further test command may start"));
            }
        }
        if !readiness.pending.get().and(tests.servers).is_empty()
            || readiness.started.get().and(tests.servers) != tests.servers
        {
            return;
        }
        if tests.awaits_setup {
            let now = self.caller.now();
            if self.cluster.supervision.readiness.is_calm_boot
                && *tests.setup_deadline.get_or_insert(now + SETUP_TIME) <= now
            {
                let mut failure = FailureRecord::new(FailureName::Ready, NO_SETUP);
                failure.identity.rule = FailureRule::Setup;
                self.report(failure);
            }
            return;
        }
        if is_healed && tests.kills_drivers() {
            for driver in tests.running.iter().filter(|one| one.node == node && one.kind.is_driver()) {
                self.kill_command(&CommandPurpose::Test(driver.command.clone()));
            }
        }
        while self.is_serving()
            && let Some(index) = (0..tests.waiting.len()).find(|index| {
                let request = &tests.waiting[*index];
                request.node == node
                    && tests.may_start(*index)
                    && (!request.kind.is_last() || (is_healed && self.is_final_state()))
            })
        {
            let request = tests.waiting.remove(index);
            let Some(launch) = self.setup.lifecycle.commands.get(&request.command).cloned() else { continue };
            self.notice(format_args!("test command {} starts", request.command));
            self.start_command(launch, CommandPurpose::Test(request.command.clone()));
            tests.has_started_driver |= request.kind.is_driver();
            tests.running.push(request);
        }
    }

    pub(super) fn end_test(&mut self, command: &str, result: Result<(), String>, output: &str) {
        let progress = self.progress.clone();
        let operations = &progress.operations;
        let mut tests = operations.tests.borrow_mut();
        let is_own = |one: &mut TestRequest| one.node == self.setup.node && one.command == command;
        let Some(request) = tests.running.extract_if(.., is_own).next() else { return };
        let was_killed =
            request.kind.is_driver() && progress.recovery.is_healed.get() && tests.kills_drivers();
        match result {
            Ok(()) => {
                operations.count(command, Ok(()));
                self.notice(format_args!("test command {command} has succeeded"));
            }
            // Antithesis injects no errors of disks, so commands are not written to survive them.
            Err(_) if was_killed || (self.files.has_met_disk_error() && !request.kind.is_last()) => {
                tests.has_cut_driver |= request.kind.is_driver();
                self.notice(format_args!("test command {command} was cut short"));
            }
            Err(end) => {
                let mut failure = FailureRecord::new(FailureName::user(command), format!("{command} {end}"));
                let lines = Vec::from_iter(output.lines());
                PrintedError::last(&lines, lines.len(), false).add_to(&mut failure);
                self.report(failure);
            }
        }
    }
}
