//! What has failed, and in which way. The engine decides by these variants, and only reports use their words.

use crate::names::name_enum;

name_enum! {
    /// The check that a run has failed. A kind begins with it.
    #[derive(Default)]
    pub enum FailureName {
        fixed {
            /// Only the printed kind is known, as for an item to review.
            #[default]
            Unknown = "",

            /// A process, a program or the scene has panicked.
            Panic = "panic",
            /// Turns follow each other while no time passes.
            Livelock = "livelock",
            /// Messages multiply.
            Storm = "storm",
            /// A process has misused a device or a remote region.
            Storage = "storage",
            /// A process has sent a frame above the limit.
            Boundary = "boundary",
            /// The schedule cannot be executed.
            Schedule = "schedule",
            /// A process has reached a source of nondeterminism. Like two runs that differ, it outranks every other result.
            Nondeterminism = "nondeterminism",
            /// The watchdog has given up on a regression.
            EndlessRegression = "does not end",

            /// An operation of a history does not fit its model, or cannot be read.
            History = "history",
            /// The search for a legal order of a history has exceeded its budget.
            Undecided = "undecided",
            /// The final reads lack an acknowledged write.
            Durability = "durability",

            /// The clients or the nodes of a protocol have stalled after the faults.
            Progress = "progress",
            /// The service of a protocol is interrupted again and again after the faults.
            SteadyService = "steady service",
            /// A healthy member is not ready at the end.
            Readiness = "readiness",
            /// Healthy members end with different digests.
            Digests = "state digests agree",
            /// A node halts again and again without a fault.
            RestartLoop = "restart loop",
            /// A request or a response does not decode, or does not fit the workload.
            Response = "response",
            /// An intact message does not decode.
            UndecodableMessage = "undecodable message",
            /// A message, a request or a response exceeds its limit.
            Size = "size",
            /// The costs of a run exceed their budget.
            Budget = "budget",
            /// A node reports a metric that cannot be exported.
            InvalidMetric = "invalid metric",
            /// The members that nodes report contradict each other.
            Members = "members",
            /// A change of the members has not completed.
            ChangeOfMembers = "change of members",
            /// A node has not recovered the data of its lost disk.
            LostData = "lost data",
            /// The program of `--upgrade-from` cannot continue.
            OldProgram = "old program",
            /// The script of a directed test has panicked.
            DirectedTest = "directed test",

            /// A signal or its runtime has ended a program.
            Crash = "crash",
            /// A program fails at each start.
            CrashLoop = "crash loop",
            /// A client has exited after a failed assertion.
            Assertion = "assertion",
            /// A server has not become ready.
            Ready = "ready",
            /// A client has not finished after the faults.
            ClientsFinish = "clients finish",
            /// Threads wait for each other.
            Deadlock = "deadlock",
            /// A thread computes without a system call.
            Spin = "spin",
            /// A program needs something that the model of Linux lacks.
            Unsupported = "unsupported",
            /// A process has too many open descriptors.
            DescriptorLimit = "descriptor limit",
            /// A process has too many threads.
            ThreadLimit = "thread limit",
            /// A process has allocated too much memory.
            MemoryLimit = "memory limit",
            /// A program has printed too much.
            OutputLimit = "output limit",
            /// The files of a node hold too much data.
            FileDataLimit = "file data limit",
            /// The watchdog or a signal has ended the run of a cluster.
            Stuck = "stuck",
            /// A diagnostic run has found the sender of a request, and ends there.
            SoughtRequest = "request",
            /// An adapter does not follow its protocol.
            Adapter = "adapter",
            /// The server of an adapter never replies to its setup.
            NoReply = "no reply",
            /// A store has responded with a value of the wrong form.
            WrongAnswer = "wrong answer",
            /// The final write of an adapter has not succeeded.
            FinalWrite = "final write",
            /// The final read of an adapter has not succeeded, or does not end.
            FinalRead = "final read",
        }
        /// A judge, a model, a specification, a contract, an assertion or a test, under the name that its scenario states.
        other User
    }
}

name_enum! {
    /// The way in which a check has failed. A kind has it in brackets.
    #[derive(Default)]
    pub enum FailureRule {
        fixed {
            /// The check fails in only one way.
            #[default]
            None = "",
            /// A test has failed after a fault at a request.
            FaultAtRequest = "fault at a request",
            /// A test does not pass on what has survived a fault.
            NoRecovery = "no recovery",
            /// A caller has waited for a held reply until it came.
            NoTimeout = "no timeout",
            /// A server has exited during a test.
            ServerExit = "exit",
            /// A test has not ended.
            Hang = "hang",
            /// A command has run no test.
            NoTests = "no tests",
            /// No program has reported the end of its setup to Antithesis's SDK.
            Setup = "setup_complete",
            /// A program has aborted.
            Abort = "SIGABRT",
            /// A request has taken longer than its budget.
            Latency = "latency",
            /// No request has completed for longer than the budget.
            Pause = "pause",
            /// A read of a set, a queue or a stream lacks an acknowledged write.
            Lost = "lost",
            /// A read of a counter lacks an acknowledged write.
            TooLow = "too-low",
        }
        /// A name that only distinguishes kinds: a user's rule, or another anomaly, signal or system call.
        other Other
    }
}

impl FailureName {
    /// Returns the failure of a check that a scenario has named.
    pub fn user(name: &str) -> Self {
        Self::User(name.to_owned())
    }

    /// Whether a program or a node has ended itself. A user can declare that as intended.
    pub fn is_panic(&self) -> bool {
        matches!(self, Self::Panic | Self::Crash | Self::Assertion)
    }

    /// Returns the name under which the check reports what it has examined, if it does that.
    pub fn judge(&self) -> Option<&str> {
        let has_evidence = matches!(
            self,
            Self::User(_) | Self::History | Self::SteadyService | Self::Digests | Self::Members
        );
        has_evidence.then(|| self.as_str())
    }
}

impl FailureRule {
    /// Returns a rule on which no decision of the engine depends.
    pub fn other(name: &str) -> Self {
        Self::Other(name.to_owned())
    }

    /// Whether the failure has no rule.
    pub fn is_none(&self) -> bool {
        *self == Self::None
    }
}

#[cfg(test)]
mod tests {
    use super::FailureName;

    #[test]
    fn a_stored_name_is_read_back_as_it_was() {
        for (name, stored) in [
            (FailureName::Panic, "panic"),
            (FailureName::user("I7"), "I7"),
            (FailureName::user("panic"), "user(panic)"),
            (FailureName::user("user(panic)"), "user(user(panic))"),
            (FailureName::user("user(I7)"), "user(I7)"),
            (FailureName::user(""), "user()"),
        ] {
            assert_eq!(serde_json::to_value(&name).unwrap(), stored);
            assert_eq!(FailureName::of_stored(stored), name);
        }
    }
}
