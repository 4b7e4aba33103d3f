//! The copy of a user's machine that executes the decided log, and checks the machine's contract after each command.
//!
//! Replicas restore few snapshots in a run, and a state that differs afterwards shows only later, as another digest or
//! as a replica that never catches up. So the copy restores every state, and the violation names the command.

use super::{LONGEST_SNAPSHOT, TestedMachine};
use crate::oracles::reference::ReferenceMachine;
use crate::oracles::{Verdict, broken};
use crate::words::{Notation, short};
use seedfast_core::machine::{BoxedMachine, ChunkedMachine, CommandSupport, TimeStep};
use seedfast_core::{Duration, WallTime};

/// A machine that has applied every command, and one that was restored from its latest snapshot.
pub(crate) struct CheckedMachine {
    tested: TestedMachine,
    machine: BoxedMachine,
    restored: BoxedMachine,
    /// The time of the last slot, if the group counts elapsed time.
    step: Option<TimeStep>,
}

fn shown(bytes: &[u8]) -> String {
    short(&Notation::Bytes.command(bytes))
}

/// Returns the violation that `request` has `what` on the restored copy.
fn diverged(request: &[u8], what: &str) -> Verdict {
    let cause = "the machine is not deterministic, or its snapshot leaves out a part of the state";
    broken(
        "I15",
        format!("{} has {what} on a copy that was restored from a snapshot: {cause}", shown(request)),
    )
}

impl CheckedMachine {
    pub(crate) fn new(tested: &TestedMachine) -> Self {
        CheckedMachine {
            machine: tested.initial(),
            restored: tested.initial(),
            tested: tested.clone(),
            step: None,
        }
    }

    /// Replaces the restored copy by that of the state after `command`, whose length `growth` has `predicted`.
    fn restore(&mut self, time: WallTime, command: &[u8], predicted: Option<u64>) -> Verdict {
        let wrong = |invariant, what: &str| {
            broken(invariant, format!("the snapshot of the state after {} {what}", shown(command)))
        };
        let (mut bytes, mut again) = (Vec::new(), Vec::new());
        self.machine.snapshot(&mut bytes);
        if bytes.len() > LONGEST_SNAPSHOT {
            let what =
                format!("exceeds the {LONGEST_SNAPSHOT} bytes of a simulated device: generate less data");
            return wrong("workload", &what);
        }
        let bounds = [
            ("snapshot_len", self.machine.snapshot_len()),
            ("max_snapshot_len", self.machine.max_snapshot_len()),
            ("growth", predicted),
        ];
        for (method, bound) in bounds {
            if let Some(bound) = bound.filter(|bound| *bound < bytes.len() as u64) {
                return wrong(
                    "I48",
                    &format!("has {} bytes, but at most {bound} by `{method}`", bytes.len()),
                );
            }
        }
        self.restored = self.tested.initial();
        if self.restored.restore(&bytes).is_err() {
            return wrong("I21", "is refused by `restore`");
        }
        match self.step {
            Some(step) => self.restored.advance_by(time, TimeStep::new(Duration::ZERO, step.wall)),
            None => self.restored.advance(time),
        }
        if self.restored.digest() != self.machine.digest() {
            return wrong("I21", "is restored to a state with another digest");
        }
        if let Some(name) = self.tested.violated(&self.restored) {
            return wrong("I21", &format!("is restored to a state that violates `{name}`"));
        }
        self.restored.snapshot(&mut again);
        if again != bytes {
            return wrong(
                "I21",
                "differs from that of its restored copy: equal states must give equal bytes",
            );
        }
        Ok(())
    }
}

impl ReferenceMachine for CheckedMachine {
    fn notation(&self) -> Notation {
        Notation::Bytes
    }

    fn advance_by(&mut self, time: WallTime, step: TimeStep) {
        self.machine.advance_by(time, step);
        self.restored.advance_by(time, step);
        self.step = Some(step);
    }

    fn advance(&mut self, time: WallTime) {
        self.machine.advance(time);
        self.restored.advance(time);
    }

    fn refusal_of(&self, command: &[u8]) -> Option<Vec<u8>> {
        (!self.machine.can_decode(command)).then(|| {
            let mut reply = Vec::new();
            self.machine.refusal(&mut reply);
            reply
        })
    }

    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) -> Verdict {
        if self.machine.support_of(command) != CommandSupport::Enabled {
            self.machine.refusal(reply);
            return Ok(());
        }
        let predicted = self.machine.growth(command).map(|growth| {
            let mut bytes = Vec::new();
            self.machine.snapshot(&mut bytes);
            self.machine.snapshot_len().unwrap_or(bytes.len() as u64).saturating_add(growth)
        });
        self.machine.apply(time, command, reply);
        if let Some(name) = self.tested.violated(&self.machine) {
            return broken(name, format!("it does not hold after {}", shown(command)));
        }
        let mut other = Vec::new();
        self.restored.apply(time, command, &mut other);
        if other != *reply {
            return diverged(command, &format!("the reply {} instead of {}", shown(&other), shown(reply)));
        }
        if self.restored.digest() != self.machine.digest() {
            return diverged(command, "another effect");
        }
        self.restore(time, command, predicted)
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        self.machine.query(query, reply);
    }

    fn check_query(&mut self, query: &[u8], reply: &[u8]) -> Verdict {
        let mut other = Vec::new();
        self.restored.query(query, &mut other);
        if other != reply {
            return diverged(query, &format!("the reply {} instead of {}", shown(&other), shown(reply)));
        }
        Ok(())
    }
}
