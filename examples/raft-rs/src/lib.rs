//! TiKV's raft-rs in the simulated world. `docs/simulating/found.md` describes the defects that these scenarios find.
//!
//! - `node`, `storage`: an application around `RawNode`, with the choices that raft-rs leaves to it in `options`
//! - `scene`, `clients`: the judges and the workload
//! - `plan`: what a seed draws

mod clients;
mod node;
mod options;
mod plan;
mod scene;
mod storage;

use plan::{RaftScenario, Stress};
use seedfast_sim::Scenario;

type Pins = &'static [(&'static str, u64)];

/// Avoids all known defects. Each scenario of a defect takes back one part of it.
const CAREFUL: Pins = &[
    ("batch-append", 0),
    ("snapshot-requests", 0),
    ("split-writes", 0),
    ("empty-changes", 0),
    ("hold-early-messages", 1),
    ("wait-for-disk", 1),
    ("refuse-demoted-reads", 1),
    ("stop-when-removed", 1),
];
const THREE_VOTERS: Pins = &[("nodes", 3), ("voters", 3), ("changes", 0), ("leaves", 0)];
const TWO_VOTERS: Pins = &[("nodes", 2), ("voters", 2)];
const CHANGES: Pins = &[("changes", 6)];

static SCENARIOS: [RaftScenario; 14] = [
    RaftScenario {
        name: "careful",
        about: "everything that raft-rs allows, except what leads to a known defect",
        pins: &[CAREFUL],
        stress: &[],
    },
    RaftScenario {
        name: "careful-stressed",
        about: "three careful voters under the faults that find defects 1 and 2",
        pins: &[CAREFUL, THREE_VOTERS],
        stress: &[Stress::Reordering, Stress::Isolations],
    },
    RaftScenario {
        name: "live",
        about: "three careful voters must apply new entries after the faults have ended",
        pins: &[CAREFUL, THREE_VOTERS, &[("judge-progress", 1), ("pace-ms", 30)]],
        stress: &[Stress::FastMachines],
    },
    RaftScenario { name: "careless", about: "everything that raft-rs allows", pins: &[], stress: &[] },
    RaftScenario {
        name: "batch-append",
        about: "defect 1: batch_append, and a process that panics is restarted",
        pins: &[CAREFUL, THREE_VOTERS, &[("batch-append", 1)]],
        stress: &[Stress::Reordering, Stress::Isolations, Stress::SurvivePanics],
    },
    RaftScenario {
        name: "request-snapshot",
        about: "defect 2: followers request snapshots, and a process that panics is restarted",
        pins: &[CAREFUL, THREE_VOTERS, &[("snapshot-requests", 20)]],
        stress: &[Stress::Reordering, Stress::Isolations, Stress::SurvivePanics],
    },
    RaftScenario {
        name: "lost-commit",
        about: "defect 3: the members change, and a commit index alone is written later",
        pins: &[CAREFUL, CHANGES, &[("split-writes", 1)]],
        stress: &[Stress::Elections],
    },
    RaftScenario {
        name: "term-twice",
        about: "defect 4: one voter with learners writes in the background",
        pins: &[
            CAREFUL,
            &[("voters", 1), ("learners", 2), ("changes", 0), ("background", 1), ("hold-early-messages", 0)],
        ],
        stress: &[Stress::SlowDisks, Stress::Elections],
    },
    RaftScenario {
        name: "stale-read",
        about: "defect 5: a leader that is no voter any more serves reads",
        pins: &[CAREFUL, CHANGES, TWO_VOTERS, &[("refuse-demoted-reads", 0)]],
        stress: &[Stress::Isolations],
    },
    RaftScenario {
        name: "removed-leader-panics",
        about: "defect 6: a removed leader keeps running",
        pins: &[CAREFUL, CHANGES, &[("stop-when-removed", 0)]],
        stress: &[],
    },
    RaftScenario {
        name: "removed-leader-stays",
        about: "defect 7: a removed leader keeps running, and a process that panics is restarted",
        pins: &[CAREFUL, CHANGES, &[("stop-when-removed", 0), ("judge-removed-leader", 1)]],
        stress: &[Stress::FastMachines, Stress::SurvivePanics],
    },
    RaftScenario {
        name: "slow-snapshot",
        about: "defect 8: ticks go on while a snapshot is written in the background",
        pins: &[CAREFUL, THREE_VOTERS, &[("background", 1), ("wait-for-disk", 0), ("compactions", 200_000)]],
        stress: &[Stress::SlowDisks, Stress::Elections],
    },
    RaftScenario {
        name: "slow-entries",
        about: "defect 9: the members change, and ticks go on while entries are written in the background",
        pins: &[
            CAREFUL,
            CHANGES,
            TWO_VOTERS,
            &[("background", 1), ("wait-for-disk", 0), ("hold-early-messages", 0)],
        ],
        stress: &[Stress::SlowDisks],
    },
    RaftScenario {
        name: "empty-change",
        about: "defect 10: an empty change with a transition is proposed",
        pins: &[CAREFUL, CHANGES, &[("empty-changes", 1)]],
        stress: &[],
    },
];

/// Returns all scenarios.
pub fn scenarios() -> Vec<&'static dyn Scenario> {
    SCENARIOS.iter().map(|scenario| scenario as &dyn Scenario).collect()
}
