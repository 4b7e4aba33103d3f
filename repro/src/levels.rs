//! The levels of `seedfast play`. Each is a plan of a built-in scenario, so that its judges watch the game.
//!
//! Messages, writes and timers take similar times here, so that a person can follow all of them at one speed.

use seedfast_campaign::cli::{Level, LevelGoal};
use seedfast_scenarios::library::EVERYTHING;
use seedfast_scenarios::sampler::{MILLI, SECOND, Sketch};
use seedfast_scenarios::toy::{self, TOY_DOUBLE_VOTE};
use seedfast_scenarios::workload::{self, Workload};
use seedfast_sim::{Disk, Nanos, Network, Plan, Schedule};
use serde_json::Value;

pub(crate) fn all() -> Vec<Level> {
    vec![stall_paxos(), double_vote()]
}

fn stall_paxos() -> Level {
    let mut sketch = Sketch::calm(5, 1, 1, 12 * SECOND);
    sketch.network = Network::between(30 * MILLI, 45 * MILLI);
    sketch.disk = disk(2 * MILLI, 6 * MILLI);
    sketch.workload = Workload {
        commands: 1,
        once_percent: 100,
        attempt_millis: 500,
        patience_millis: 600_000,
        heartbeat_millis: 75,
        retransmit_millis: 200,
        election_max_millis: 900,
        ..workload::calm()
    };
    // With this seed the first election has a single candidate, which is easier to follow.
    let mut level = Level::new(&EVERYTHING, 83, sketch.plan());
    level.title = "Stall Paxos";
    level.briefing = "Five replicas elect a leader, who gets the client's request decided. Delay that decision for as long \
                      as you can. You have 8 faults, and only a minority may be down at once. Repairs are free.";
    level.hints = &[
        "Nothing is decided without a leader. Wait until a node wears the crown, then kill it.",
        "Only two nodes may be down. Restart the old leader for free, and you can kill the next one.",
        "Inject faults late: the more work a leader has done, the more is lost. If you were too late, rewind.",
    ];
    level.captions = &[
        ("accepted", "Phase 2: replicas vote. Three votes decide."),
        ("accept", "Phase 2: the leader proposes a value. Its first may be a no-op."),
        ("promise", "Phase 1: three promises make a leader."),
        ("prepare", "Phase 1: a candidate asks the others to ignore older ballots."),
        ("pre-vote-reply", "If a majority has no leader, an election begins."),
        ("pre-vote", "A replica has timed out, and checks whether it could be elected."),
        ("request", "The client tries a replica. Only a leader takes its request."),
        ("response", "That replica is not the leader. The client will try again."),
        ("heartbeat", "The leader's heartbeats keep the others from electing a new one."),
    ];
    level.lesson = "You can delay Paxos, but no move makes two replicas decide differently: any two majorities share a \
                    replica, and its votes are on disk before it sends them.";
    level.goal = LevelGoal::Delay { decided_at, faults: 8, stars: [500 * MILLI, 2500 * MILLI, 5 * SECOND] };
    level
}

/// Returns the time at which a replica first decides a value with a client's request. A new leader's no-op has none.
fn decided_at(protocol_trace: &str) -> Option<Nanos> {
    let mut requested = Vec::new();
    for step in protocol_trace.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
        if step["e"] == "propose" && step["c"].get(0).is_some() {
            requested.push(step["v"].clone());
        } else if step["e"] == "decide" && requested.contains(&step["v"]) {
            return step["t"].as_u64();
        }
    }
    None
}

fn double_vote() -> Level {
    let schedule = Schedule {
        nodes: toy::NODES as u8,
        end: 300 * MILLI,
        network: Network::between(4 * MILLI, 6 * MILLI),
        disk: disk(24 * MILLI, MILLI),
        ..Schedule::default()
    };
    // With this seed the hints work on every node: it loses its write, and then draws the other value.
    let mut level = Level::new(&TOY_DOUBLE_VOTE, 299, Plan { schedule, ..Plan::default() });
    // The nodes are still reading their disks.
    level.start = 20 * MILLI;
    level.title = "Find the bug";
    level.briefing = "Three nodes each vote for 0 or 1 at random, save the vote on disk and send it to the others. Two \
                      equal votes decide. This code has a bug: make a node change its vote, and a judge will fire.";
    level.hints = &[
        "Watch the disks at the start. What does a node do while its vote is still being written?",
        "It sends its vote before the vote is safe. Which fault destroys a write that is not finished?",
        "Start over. While a node shows both its vote and \"writing\", pull its power. Then restart it and play on.",
    ];
    level.lesson = "The node sent its vote before the vote was durable, lost it, and voted again. The fix is to wait for \
                    the disk, as the scenario `toy` does.";
    level
}

/// Returns a disk whose operations take these times, and up to an eighth more.
fn disk(write: Nanos, sync: Nanos) -> Disk {
    Disk {
        write_min: write,
        write_max: write + write / 8,
        sync_min: sync,
        sync_max: sync + sync / 8,
        ..Disk::default()
    }
}
