//! A scenario for each defect. It lacks one workaround, and has the sizes, settings and faults that favour the defect.

use crate::RaftDefect::{self, *};
use crate::RaftProcess;
use crate::node::requests::RaftRequest;
use crate::simulation::{careful, judged, set_voters, specified};
use seedfast::prelude::*;
use seedfast::simulation::world::{Disk, Fault, Target, Timed, Turns};
use std::time::Duration;

const MILLISECOND: u64 = 1_000_000;

/// The defects that break a rule of Raft, with the names of their scenarios that have the specification.
const UNSAFE_DEFECTS: [(RaftDefect, &str); 5] = [
    (BatchAppend, "batch-append-steps"),
    (RequestSnapshot, "request-snapshot-steps"),
    (LostCommit, "lost-commit-steps"),
    (TermTwice, "term-twice-steps"),
    (StaleRead, "stale-read-steps"),
];

/// Returns `careful`, with the scenarios of the defects beside it.
pub fn all_scenarios() -> Protocol<RaftProcess> {
    let defects = [
        BatchAppend,
        RequestSnapshot,
        LostCommit,
        TermTwice,
        StaleRead,
        RemovedLeaderPanics,
        RemovedLeaderStays,
        SlowSnapshot,
        SlowEntries,
        EmptyChange,
    ];
    let with_steps = UNSAFE_DEFECTS.map(|(defect, name)| {
        specified(exposing(defect)).named(name, "the same defect, under the specification of Raft")
    });
    defects.into_iter().map(exposing).chain(with_steps).fold(careful(), Protocol::also)
}

/// Returns the scenario of a defect.
pub fn exposing(defect: RaftDefect) -> Protocol<RaftProcess> {
    let fixed = judged(Some(defect));
    let changing = fixed.clone().sizes(1..=3).operator(Operator::member_sets(set_voters));
    let period = Duration::from_millis(500);
    let reordering = FaultRule::new([FaultShape::SlowNetwork]).every(period).lasts(period..=period);
    let power_loss = FaultRule::new([FaultShape::PowerLoss]).delay(Duration::ZERO..=Duration::ZERO);
    match defect {
        BatchAppend => fixed
            .named("batch-append", "defect 1: appends are batched")
            .setting("max-size-per-msg", 4096, 4096..=4096)
            // Only the messages of one burst are batched.
            .edit_schedule(|schedule, _| {
                schedule.turns = Turns { burst: 900_000, burst_max: 10 * MILLISECOND }
            })
            .rule("reordering", reordering),
        RequestSnapshot => fixed
            .named("request-snapshot", "defect 2: followers request snapshots")
            .operator(Operator::new().node_action("request a snapshot", |_| RaftRequest::RequestSnapshot))
            .rule("reordering", reordering),
        LostCommit => changing.named("lost-commit", "defect 3: a commit index alone is not written"),
        TermTwice => with_one_voter(fixed)
            .named("term-twice", "defect 4: a leader sends before its term is durable")
            .rule("new-leader", power_loss.when(LineSelector::text("leads term"))),
        StaleRead => with_one_voter(fixed)
            .named("stale-read", "defect 5: a demoted leader keeps leading")
            .setting("check-quorum", 0, 0..=0),
        RemovedLeaderPanics => changing
            .named("removed-leader-panics", "defect 6: a removed leader keeps leading, and commits")
            .known("defect 7", "^progress")
            .known("defect 7", "^change of members"),
        RemovedLeaderStays => changing
            .named("removed-leader-stays", "defect 7: a removed leader keeps leading, and sends heartbeats")
            .known("defect 6", "^panic"),
        SlowSnapshot => with_slow_disks(changing, 600)
            .named("slow-snapshot", "defect 8: ticks go on while a snapshot is written"),
        SlowEntries => with_slow_disks(changing, 400)
            .named("slow-entries", "defect 9: ticks go on while entries are written")
            .sizes(1..=2)
            .setting("explicit-joint", 0, 0..=0),
        EmptyChange => {
            changing.named("empty-change", "defect 10: a repeated change is proposed as an empty one")
        }
    }
}

/// Lets the operator make one of two founders the only voter, and the other its learner.
fn with_one_voter(protocol: Protocol<RaftProcess>) -> Protocol<RaftProcess> {
    let request = |NodeId(node)| RaftRequest::SetMembers {
        voters: PeerSet::one(NodeId(node % 2)),
        learners: PeerSet::one(NodeId(1 - node % 2)),
    };
    protocol.sizes([2]).operator(Operator::new().action("make the only voter", request))
}

/// Lets syncs outlast an election timeout during the faults, once the first leader has had time to be elected.
fn with_slow_disks(protocol: Protocol<RaftProcess>, max_sync_millis: u64) -> Protocol<RaftProcess> {
    protocol.media(Media::Disk).edit_schedule(move |schedule, _| {
        for node in 0..schedule.nodes {
            let disk = Disk { sync_max: max_sync_millis * MILLISECOND, ..Disk::nvme() };
            let fault = Fault::DiskDegrade { target: Target::Node(node), disk, lasts: 2_500 * MILLISECOND };
            schedule.faults.push(Timed { at: 500 * MILLISECOND, fault });
        }
    })
}
