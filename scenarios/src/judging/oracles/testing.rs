//! Builds sequences of observations for the tests of the oracles: `at(0).accept(3, b(1, 0), 7)`.

use super::{By, Oracle, ProtocolStep};
use crate::deadlines::Deadlines;
use seedfast_core::paxos::observe::{CommandSeen, HaltCause, Observation, VoteSeen};
use seedfast_core::paxos::{Ballot, Slot, ValueId};
use seedfast_core::{Duration, Incarnation, Instant, NodeId, PeerSet, SessionId, WallTime};

pub(crate) const DEADLINES: Deadlines =
    Deadlines { election: Duration::from_secs(6), command: Duration::from_millis(10), refused: 50 };

/// An observation and the node that made it.
#[derive(Clone, Debug)]
pub(crate) struct Observed(By, Observation);

/// The node, incarnation and time of the observations to build.
#[derive(Clone, Copy)]
pub(crate) struct ObservationBuilder(By);

/// Node `node` in its first incarnation.
pub(crate) fn at(node: u8) -> ObservationBuilder {
    ObservationBuilder(By { at: Instant::ZERO, node: NodeId(node), incarnation: Incarnation(1) })
}

pub(crate) fn second(seconds: u64) -> Instant {
    Instant::ZERO + Duration::from_secs(seconds)
}

pub(crate) const fn b(round: u64, node: u8) -> Ballot {
    Ballot::new(round, NodeId(node))
}

pub(crate) fn command(session: u64, sequence: u64) -> CommandSeen {
    CommandSeen { session: SessionId(session), sequence }
}

fn vote(slot: u64, ballot: Ballot, value: u64) -> VoteSeen {
    VoteSeen { slot: Slot(slot), ballot, value: ValueId(value) }
}

fn votes(votes: &[(u64, Ballot, u64)]) -> Vec<VoteSeen> {
    votes.iter().map(|&(slot, ballot, value)| vote(slot, ballot, value)).collect()
}

fn commands(commands: &[(u64, u64)]) -> Vec<CommandSeen> {
    commands.iter().map(|&(session, sequence)| command(session, sequence)).collect()
}

impl ObservationBuilder {
    pub(crate) fn incarnation(self, incarnation: u32) -> Self {
        ObservationBuilder(By { incarnation: Incarnation(incarnation), ..self.0 })
    }

    pub(crate) fn after_millis(self, millis: u64) -> Self {
        ObservationBuilder(By { at: Instant::from_nanos(millis * 1_000_000), ..self.0 })
    }

    fn observed(self, observation: Observation) -> Observed {
        Observed(self.0, observation)
    }

    pub(crate) fn ask(self, ballot: Ballot, index: u64, round: u64) -> Observed {
        self.observed(Observation::Ask { index: Slot(index), ballot, round })
    }

    pub(crate) fn read(self, ballot: Ballot, index: u64, round: u64, quorum: &[u8]) -> Observed {
        let quorum = quorum.iter().map(|node| NodeId(*node)).collect();
        self.observed(Observation::Read { index: Slot(index), ballot, round, quorum })
    }

    pub(crate) fn prepare(self, ballot: Ballot, from: u64) -> Observed {
        self.observed(Observation::Prepare { ballot, from: Slot(from) })
    }

    pub(crate) fn promise(self, ballot: Ballot, reported: &[(u64, Ballot, u64)]) -> Observed {
        self.promise_from(ballot, 0, reported)
    }

    pub(crate) fn promise_from(self, ballot: Ballot, from: u64, reported: &[(u64, Ballot, u64)]) -> Observed {
        self.observed(Observation::Promise { ballot, from: Slot(from), votes: votes(reported) })
    }

    pub(crate) fn propose(
        self,
        ballot: Ballot,
        slot: u64,
        value: u64,
        quorum: &[u8],
        batch: &[(u64, u64)],
    ) -> Observed {
        let quorum: PeerSet = quorum.iter().copied().map(NodeId).collect();
        let (slot, value, commands) = (Slot(slot), ValueId(value), commands(batch));
        self.observed(Observation::Propose { ballot, slot, value, quorum, commands })
    }

    pub(crate) fn accept(self, slot: u64, ballot: Ballot, value: u64) -> Observed {
        self.observed(Observation::Accept { vote: vote(slot, ballot, value) })
    }

    pub(crate) fn remote_vote(self, voter: u8, slot: u64, ballot: Ballot, value: u64) -> Observed {
        let vote = vote(slot, ballot, value);
        self.observed(Observation::RemoteVote { voter: NodeId(voter), grant: 5, vote })
    }

    /// The closing of a region without votes.
    pub(crate) fn region_closed(self, ballot: Ballot, grant: u64) -> Observed {
        self.observed(Observation::RegionClosed { ballot, grant, first: Slot(0), votes: Vec::new() })
    }

    pub(crate) fn decide(self, slot: u64, value: u64) -> Observed {
        self.observed(Observation::Decide { slot: Slot(slot), value: ValueId(value) })
    }

    pub(crate) fn leader(self, ballot: Ballot) -> Observed {
        self.observed(Observation::Leader { ballot })
    }

    pub(crate) fn step_down(self, ballot: Ballot) -> Observed {
        self.observed(Observation::StepDown { ballot })
    }

    pub(crate) fn restart(self, promised: Ballot, found: &[(u64, Ballot, u64)]) -> Observed {
        self.restart_from(promised, 0, found)
    }

    pub(crate) fn restart_from(self, promised: Ballot, first: u64, found: &[(u64, Ballot, u64)]) -> Observed {
        self.observed(Observation::Restart { promised, first: Slot(first), votes: votes(found) })
    }

    pub(crate) fn snapshot(self, slot: u64, digest: u64) -> Observed {
        self.observed(Observation::Snapshot { slot: Slot(slot), digest })
    }

    pub(crate) fn install(self, slot: u64, digest: u64) -> Observed {
        self.observed(Observation::Install { slot: Slot(slot), digest })
    }

    pub(crate) fn trim(self, below: u64) -> Observed {
        self.observed(Observation::Trim { below: Slot(below) })
    }

    pub(crate) fn amnesiac(self) -> Observed {
        self.observed(Observation::Amnesiac)
    }

    pub(crate) fn apply(self, slot: u64, value: u64, digest: u64, executed: &[(u64, u64)]) -> Observed {
        self.apply_in_time(slot, value, 0, digest, executed)
    }

    pub(crate) fn apply_in_time(
        self,
        slot: u64,
        value: u64,
        time: i64,
        digest: u64,
        executed: &[(u64, u64)],
    ) -> Observed {
        let (executed, time) = (commands(executed), WallTime(time));
        self.observed(Observation::Apply { slot: Slot(slot), value: ValueId(value), time, digest, executed })
    }

    pub(crate) fn halt(self, why: &str) -> Observed {
        self.observed(Observation::Halt { cause: HaltCause::Device, why: why.into() })
    }

    pub(crate) fn refuses(self, why: &str) -> Observed {
        self.observed(Observation::Halt { cause: HaltCause::Lost, why: why.into() })
    }
}

/// Encodes and decodes each observation and passes it to `judge`, up to the first violation.
pub(crate) fn feed(
    story: &[Observed],
    mut judge: impl FnMut(By, &ProtocolStep<'_>) -> super::Verdict,
) -> Result<(), (usize, seedfast_sim::Violation)> {
    for (index, Observed(by, observation)) in story.iter().enumerate() {
        let mut bytes = Vec::new();
        observation.encode(&mut bytes);
        let step =
            ProtocolStep::decode(observation.kind(), &bytes).expect("well-formed").expect("the core's");
        judge(*by, &step).map_err(|violation| (index, violation))?;
    }
    Ok(())
}

#[track_caller]
pub(crate) fn assert_holds(oracle: &mut dyn Oracle, story: &[Observed]) {
    assert_eq!(feed(story, |by, step| oracle.see(by, step)), Ok(()));
}

/// Asserts that the last step of the story, and none before it, violates the invariant.
#[track_caller]
pub(crate) fn assert_breaks(oracle: &mut dyn Oracle, invariant: &str, story: &[Observed]) {
    assert_last_breaks(invariant, story, |by, step| oracle.see(by, step));
}

/// Like [`assert_breaks`], for a judge that is no [`Oracle`].
#[track_caller]
pub(crate) fn assert_last_breaks(
    invariant: &str,
    story: &[Observed],
    judge: impl FnMut(By, &ProtocolStep<'_>) -> super::Verdict,
) {
    let (index, violation) = feed(story, judge).expect_err("the story breaks an invariant");
    assert_eq!((index, violation.invariant.as_str()), (story.len() - 1, invariant), "{}", violation.what);
}
