//! What a seed draws: the application's choices, the workload and the faults.

use crate::Pins;
use crate::clients::{RaftClients, WEIGHTS};
use crate::options::{Options, RaftWrites};
use crate::scene::RaftScene;
use seedfast_boundary::Duration;
use seedfast_harness::sampler::generic::{FaultFamily, FaultMix};
use seedfast_harness::sampler::{Draw, Draws, MICRO, MILLI, SECOND};
use seedfast_sim::{
    Cut, Disk, Fault, Loss, Nanos, Network, Plan, Scenario, Scene, Schedule, Target, Timed, Turns,
};
use std::collections::BTreeMap;

const CLIENTS: u8 = 4;
/// The time at which faults end.
const HEAL: Nanos = 2_500 * MILLI;

/// The numbers of the workload, each with the values that it is drawn from. The first value is the calm one.
const NUMBERS: [(&str, &[u64]); 28] = [
    ("nodes", &[3, 4, 5]),
    ("voters", &[3, 1, 2, 4, 5]),
    ("learners", &[0, 1, 2]),
    ("background", &[0, 1]),
    ("split-writes", &[0, 1, 2]),
    ("lazy", &[0, 1]),
    ("compactions", &[0, 0, 20_000, 200_000]),
    ("empty-changes", &[0]),
    ("pre-vote", &[0, 1]),
    ("check-quorum", &[0, 1]),
    ("batch-append", &[0, 1]),
    ("skip-bcast-commit", &[0, 1]),
    ("large-messages", &[0, 1]),
    ("small-readies", &[0, 1]),
    ("priorities", &[0, 0, 0, 1]),
    ("hold-early-messages", &[0]),
    ("wait-for-disk", &[0]),
    ("refuse-demoted-reads", &[0]),
    ("stop-when-removed", &[0]),
    ("pace-ms", &[30, 5, 10, 20]),
    ("writes", &[20]),
    ("reads", &[0, 3, 6, 9]),
    ("changes", &[0, 0, 4, 10]),
    ("leaves", &[0, 2, 5]),
    ("transfers", &[0, 0, 1, 3]),
    ("snapshot-requests", &[0, 1]),
    ("judge-progress", &[0]),
    ("judge-removed-leader", &[0]),
];

/// A change of the generic schedule that makes a class of defects more likely.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stress {
    /// Messages overtake each other and arrive in bursts.
    Reordering,
    /// The leader often loses its power.
    Elections,
    /// The leader is often cut off from the other nodes, but not from its clients.
    Isolations,
    /// A sync can take longer than an election timeout.
    SlowDisks,
    /// Links and disks are fast whenever no fault is active, so that progress can be expected.
    FastMachines,
    /// A process that panics is restarted.
    SurvivePanics,
}

impl Stress {
    fn apply(self, schedule: &mut Schedule, draw: &mut Draw) {
        match self {
            Stress::Reordering => {
                let latency_max = draw.one_of(&[500 * MICRO, 5 * MILLI, 15 * MILLI]);
                let (reordering, tail) = (draw.between(0, 400_000) as u32, draw.between(0, 300_000) as u32);
                let tail_max = draw.one_of(&[20, 60, 150]) * MILLI;
                schedule.network =
                    Network { reordering, tail, tail_max, ..Network::between(100 * MICRO, latency_max) };
                schedule.turns = Turns { burst: 900_000, burst_max: draw.one_of(&[1, 5, 15]) * MILLI };
            }
            Stress::Elections => {
                for _ in 0..draw.between(2, 10) {
                    let (target, loss) = (Target::Focus, Loss::Power);
                    let cut = draw.one_of(&[Cut::Now, Cut::Drawn, Cut::AfterWrite]);
                    let fault =
                        Fault::Crash { target, loss, cut, restart_after: Some(draw.between(1, 300) * MILLI) };
                    schedule.faults.push(Timed { at: draw.between(MILLI, HEAL - 1), fault });
                }
            }
            Stress::Isolations => {
                for at in (300 * MILLI..HEAL - 100 * MILLI).step_by(400 * MILLI as usize) {
                    let lasts = draw.between(200, 350) * MILLI;
                    let fault = Fault::Isolate { target: Target::Focus, clients_too: false, lasts };
                    schedule.faults.push(Timed { at: at + draw.between(0, 100 * MILLI), fault });
                }
            }
            Stress::SlowDisks => {
                schedule.disk = Disk { sync_max: draw.between(50, 300) * MILLI, ..Disk::nvme() }
            }
            Stress::FastMachines => (schedule.network, schedule.disk) = (Network::lan(), Disk::nvme()),
            Stress::SurvivePanics => schedule.halt_on_panic = true,
        }
    }
}

/// One way to use raft-rs.
pub(crate) struct RaftScenario {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    /// Numbers of the workload that are neither drawn nor shrunk. A later pin replaces an earlier one.
    pub(crate) pins: &'static [Pins],
    pub(crate) stress: &'static [Stress],
}

impl RaftScenario {
    fn workload(&self, mut choose: impl FnMut(&[u64]) -> u64) -> BTreeMap<String, u64> {
        let chosen = NUMBERS.map(|(name, values)| (name, choose(values)));
        chosen.into_iter().chain(self.pins.concat()).map(|(name, value)| (name.to_owned(), value)).collect()
    }
}

impl Scenario for RaftScenario {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.about
    }

    fn plan(&self, seed: u64) -> Plan {
        let draws = Draws::new("raft-rs", seed);
        let mut draw = draws.of("raft");
        let mut workload = self.workload(|values| draw.one_of(values));
        let nodes = workload.remove("nodes").expect("it is drawn") as u8;
        let targets: Vec<u8> = (0..nodes).collect();
        let settle = if workload["judge-progress"] == 0 { 100 * MILLI } else { 2 * SECOND };
        let mix = FaultMix {
            nodes,
            targets: &targets,
            families: &FaultFamily::DEFAULT,
            window: MILLI..HEAL,
            settle,
        };
        let mut schedule = Schedule {
            clients: CLIENTS,
            restart_halted_after: Some(150 * MILLI),
            turns: Turns { burst: draw.one_of(&[0, 100_000, 500_000]), burst_max: MILLI },
            ..mix.schedule(&draws)
        };
        for timed in &mut schedule.faults {
            if let Fault::Partition { groups, .. } = &mut timed.fault {
                // Each side keeps clients, so that a deposed leader still gets requests.
                (nodes..nodes + CLIENTS).for_each(|client| groups[usize::from(client % 2)].push(client));
            }
        }
        self.stress.iter().for_each(|stress| stress.apply(&mut schedule, &mut draw));
        schedule.faults.sort_by_key(|timed| timed.at);
        Plan { workload, schedule }
    }

    fn calm(&self) -> BTreeMap<String, u64> {
        self.workload(|values| values[0])
    }

    fn pinned(&self) -> Vec<&'static str> {
        self.pins.concat().into_iter().map(|(name, _)| name).collect()
    }

    fn scene(&self, plan: &Plan, _seed: u64) -> Result<Box<dyn Scene>, String> {
        let number = |name: &str| plan.workload.get(name).copied().unwrap_or_default();
        let is_set = |name: &str| number(name) != 0;
        let nodes = u64::from(plan.schedule.nodes);
        if !is_set("writes") || !is_set("pace-ms") || plan.schedule.clients == 0 {
            return Err("nothing would be written: `writes`, `pace-ms` and `clients` must not be 0".into());
        }
        let voters = number("voters").clamp(1, nodes);
        let options = Options {
            nodes,
            voters,
            learners: number("learners").min(nodes - voters),
            background: is_set("background"),
            writes: match number("split-writes") {
                0 => RaftWrites::Atomic,
                1 => RaftWrites::Split,
                _ => RaftWrites::SplitInOneFile,
            },
            lazy: is_set("lazy"),
            compactions: number("compactions"),
            empty_changes: is_set("empty-changes"),
            pre_vote: is_set("pre-vote"),
            check_quorum: is_set("check-quorum"),
            batch_append: is_set("batch-append"),
            skip_bcast_commit: is_set("skip-bcast-commit"),
            max_size_per_msg: if is_set("large-messages") { 1 << 20 } else { 0 },
            max_committed_size_per_ready: if is_set("small-readies") { 40 } else { u64::MAX },
            priorities: is_set("priorities"),
            hold_early_messages: is_set("hold-early-messages"),
            wait_for_disk: is_set("wait-for-disk"),
            refuse_demoted_reads: is_set("refuse-demoted-reads"),
            stop_when_removed: is_set("stop-when-removed"),
        };
        let clients = RaftClients::new(nodes, WEIGHTS.map(number), Duration::from_millis(number("pace-ms")));
        let mut scene = RaftScene::new(options, clients);
        scene.judges_progress = is_set("judge-progress");
        scene.judges_removed_leader = is_set("judge-removed-leader");
        Ok(Box::new(scene))
    }
}
