//! The actions of an operator on one node, and the wait for them before the final state is examined.

use super::POLL;
use super::commands::CommandPurpose;
use crate::kernel::progress::{LastFaults, TestKind};
use crate::kernel::{Kernel, ProgramRole};
use seedfast_boundary::NodeId;
use seedfast_sim::strike::OperatorAction;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StoppedUntil {
    Time(u64),
    Heal,
    Start,
}

impl Kernel {
    /// Accepts an action. It is kept while the node has no power, so that a script loses no step.
    pub fn accept_action(&mut self, action: &OperatorAction, lasts: Option<u64>) {
        let operations = &self.progress.operations;
        let node = self.setup.node;
        if self.setup.launch.is_none() {
            return;
        }
        operations.is_active.set(true);
        match action {
            OperatorAction::Test(name) if let Some(kind) = TestKind::of(name) => {
                operations.tests.borrow_mut().request(node, kind, name)
            }
            OperatorAction::Restart | OperatorAction::Upgrade => {
                let turn = (node, *action == OperatorAction::Upgrade);
                let mut rolling = operations.rolling.borrow_mut();
                if !rolling.contains(&turn) {
                    rolling.push_back(turn);
                }
            }
            _ => {
                operations.busy.update(|busy| busy.with(NodeId(node)));
                self.operator.accepted.push((action.clone(), lasts));
            }
        }
    }

    pub(super) fn step_actions(&mut self) {
        for (action, lasts) in std::mem::take(&mut self.operator.accepted) {
            match action {
                OperatorAction::Stop => self.stop_server(lasts),
                OperatorAction::Start => self.start_server(),
                _ if self.supervisor.is_starting() && !self.is_held_down() => {
                    self.operator.accepted.push((action, lasts))
                }
                _ => self.run_action(action.to_string()),
            }
        }
        match self.operator.stopped {
            Some(StoppedUntil::Time(end)) if self.caller.now() < end => {
                self.operate_at(end.min(self.caller.now() + POLL))
            }
            Some(StoppedUntil::Heal) if !self.progress.recovery.is_healed.get() => self.poll_operator(),
            Some(StoppedUntil::Start) | None => {}
            Some(_) => self.start_server(),
        }
        self.step_rolling();
        let is_busy = !self.operator.accepted.is_empty()
            || self.operator.stopped.is_some_and(|until| until != StoppedUntil::Start)
            || self.supervisor.kill_at.is_some()
            || self
                .program
                .commands
                .iter()
                .any(|command| matches!(command.purpose, CommandPurpose::Action(_)));
        let node = NodeId(self.setup.node);
        let stays_down = !self.supervisor.is_running && self.supervisor.start_at.is_none();
        if stays_down || (self.is_serving() && !self.has_ready_sign()) {
            self.progress.readiness.restarting.update(|all| all.without(node));
        }
        self.progress.operations.busy.update(|all| if is_busy { all.with(node) } else { all.without(node) });
    }

    /// Whether the supervisor must not start the program.
    pub(in crate::kernel) fn is_held_down(&self) -> bool {
        self.operator.stopped.is_some() || self.setup.lifecycle.policy.is_standby
    }

    fn stop_server(&mut self, lasts: Option<u64>) {
        self.operator.stopped = Some(match lasts {
            Some(lasts) => StoppedUntil::Time(self.caller.now().saturating_add(lasts)),
            // Shrinking may remove the start, and a server that then stayed down would look like a hang.
            None if self.setup.lifecycle.has_start => StoppedUntil::Heal,
            None => StoppedUntil::Start,
        });
        if self.supervisor.is_running {
            self.signal_program(libc::SIGTERM);
        }
    }

    /// Ends a stop that has a duration, as a fault ends at the heal.
    pub fn end_timed_stop(&mut self) {
        if let Some(StoppedUntil::Time(end)) = &mut self.operator.stopped {
            *end = 0;
        }
    }

    fn start_server(&mut self) {
        self.operator.stopped = None;
        self.setup.lifecycle.policy.is_standby = false;
        if !self.supervisor.is_running && self.setup.role == ProgramRole::Server {
            self.supervisor.start_at = Some(self.caller.now() + 1);
            self.note_end();
        }
    }

    fn run_action(&mut self, name: String) {
        let purpose = CommandPurpose::Action(name.clone());
        let obstacle = match self.setup.lifecycle.commands.get(&name).cloned() {
            None => "this program has no such action",
            Some(_) if !self.is_serving() => "the program does not run",
            Some(_) if self.program.commands.iter().any(|command| command.purpose == purpose) => {
                "it is still running"
            }
            Some(launch) => return self.start_command(launch, purpose),
        };
        self.notice(format_args!("action `{name}` is left out, because {obstacle}"));
    }

    /// Restarts the server when it is its turn, and passes the turn on when it is ready again.
    fn step_rolling(&mut self) {
        let progress = self.progress.clone();
        let operations = &progress.operations;
        let mut rolling = operations.rolling.borrow_mut();
        let Some(place) = rolling.iter().position(|(node, _)| *node == self.setup.node) else { return };
        self.poll_operator();
        if place > 0 {
            return;
        }
        let now = self.caller.now();
        let Some(deadline) = self.operator.rolls_until else {
            self.operator.rolls_until = Some(now + self.cluster.supervision.patience);
            return self.begin_restart(rolling[0].1);
        };
        let is_back =
            self.is_serving() && !progress.readiness.restarting.get().contains(NodeId(self.setup.node));
        if is_back || self.is_held_down() || deadline <= now {
            self.operator.rolls_until = None;
            if let Some((_, true)) = rolling.pop_front() {
                let is_done = is_back || self.is_held_down();
                operations.count(
                    &OperatorAction::Upgrade.to_string(),
                    is_done.then_some(()).ok_or_else(|| "did not become ready".to_owned()),
                );
            }
        }
    }

    fn begin_restart(&mut self, is_upgrade: bool) {
        if is_upgrade {
            let Some(launch) = self.setup.lifecycle.upgrade.take() else { return };
            self.setup.launch = Some(launch);
            self.notice(format_args!("upgraded for its next start"));
        }
        if self.supervisor.is_running {
            self.signal_program(libc::SIGTERM);
        } else if !self.is_held_down() {
            self.start_server();
        }
    }

    /// Whether a program that examines the final state may begin, once the faults and the clients have ended. The
    /// first call makes the last faults strike.
    pub(in crate::kernel) fn is_final_state(&mut self) -> bool {
        let operations = &self.progress.operations;
        if !self.progress.recovery.has_settled.get() {
            return false;
        }
        if !operations.is_active.get() || operations.is_final.get() {
            return true;
        }
        if !operations.rolling.borrow().is_empty() || operations.last_faults.get() == LastFaults::Due {
            return false;
        }
        if operations.last_faults.get() == LastFaults::Held {
            operations.last_faults.set(LastFaults::Due);
            self.notice(format_args!("waits for the last faults"));
            return false;
        }
        let now = self.caller.now();
        let deadline = *self.operator.waits_until.get_or_insert(now + self.cluster.supervision.patience);
        let is_calm = operations.busy.get().is_empty() && self.progress.readiness.restarting.get().is_empty();
        operations.is_final.set(is_calm || deadline <= now);
        operations.is_final.get()
    }

    /// The same for a program that also waits for all test commands.
    pub(in crate::kernel) fn may_examine(&mut self) -> bool {
        let is_idle = self.progress.operations.tests.borrow().is_idle();
        is_idle && self.is_final_state()
    }

    /// Ends all that would keep an audit from starting, or restart it.
    pub(in crate::kernel) fn dismiss_operator(&mut self) {
        self.operator.stopped = None;
        self.setup.lifecycle.policy = Default::default();
    }

    /// Notes that the program has ended, with all commands beside it.
    pub(in crate::kernel) fn note_end(&mut self) {
        if self.progress.operations.is_active.get() {
            self.progress.operations.tests.borrow_mut().cut(self.setup.node);
            if self.setup.role == ProgramRole::Server && !self.progress.operations.is_final.get() {
                self.progress.readiness.restarting.update(|all| all.with(NodeId(self.setup.node)));
            }
            self.operate_at(self.caller.now() + 1);
        }
    }

    pub(super) fn poll_operator(&mut self) {
        self.operate_at(self.caller.now() + POLL);
    }
}
