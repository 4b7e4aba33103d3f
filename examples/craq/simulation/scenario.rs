//! Turns a seed into a plan: the size of the cluster, the workload and the faults.

use crate::scene::{CraqScene, MANAGERS, RECOVERY};
use seedfast_harness::sampler::generic::{FaultFamily, FaultMix};
use seedfast_harness::sampler::{Draw, Draws, MILLI, SECOND, environment};
use seedfast_sim::{Fault, Impairment, Nanos, Plan, Probe, Scenario, Scene, Schedule, Target, Timed};
use std::collections::BTreeMap;

const CLIENTS: u8 = 3;
/// The time at which the faults end.
const HEAL: Nanos = 6 * SECOND;
/// The settings of the workload, each with its least and greatest value.
const SETTINGS: [(&str, u64, u64); 3] = [("keys", 1, 6), ("page_size", 1, 4), ("write_percent", 5, 50)];

pub(crate) struct Craq;

impl Scenario for Craq {
    fn name(&self) -> &'static str {
        "craq"
    }

    fn about(&self) -> &'static str {
        "chain replication with apportioned queries, managed by Paxos"
    }

    fn plan(&self, seed: u64) -> Plan {
        let draws = Draws::new(self.name(), seed);
        let mut draw = draws.of("cluster");
        let nodes = MANAGERS + draw.one_of(&[2, 3, 3, 4]);
        let mut schedule =
            if draw.percent(85) { transient_faults(&draws, nodes) } else { one_broken_node(&draws, nodes) };
        schedule.faults.sort_by_key(|timed| timed.at);
        schedule.turns = environment::turns(&mut draw);
        // A process halts after an error of its disk, and a service manager restarts it.
        schedule.restart_halted_after = Some(200 * MILLI);
        let workload = SETTINGS.map(|(name, least, most)| (name.to_owned(), draw.between(least, most)));
        Plan { workload: workload.into(), schedule }
    }

    fn calm(&self) -> BTreeMap<String, u64> {
        SETTINGS.map(|(name, least, _)| (name.to_owned(), least)).into()
    }

    fn probes(&self) -> Vec<Probe> {
        vec![
            Probe { name: "tail-resolved-read", meaning: "a read of a dirty key used the tail's version" },
            Probe { name: "lease-expired", meaning: "a manager proposed to remove a silent member" },
            Probe { name: "stuck-member-left", meaning: "a member could not receive or write, and left" },
            Probe { name: "sync-interrupted", meaning: "the chain changed while a page was written" },
            Probe { name: "last-member-returned", meaning: "the chain resumed after all members had failed" },
        ]
    }

    fn scene(&self, plan: &Plan, _seed: u64) -> Result<Box<dyn Scene>, String> {
        // Users edit plans, and so does shrinking.
        for (name, least, most) in SETTINGS {
            if !plan.workload.get(name).is_some_and(|value| (least..=most).contains(value)) {
                return Err(format!("the setting `{name}` must be from {least} to {most}"));
            }
        }
        if plan.schedule.nodes < MANAGERS + 2 || plan.schedule.clients == 0 {
            return Err(format!("the plan needs a client, and two nodes besides the {MANAGERS} managers"));
        }
        Ok(Box::new(CraqScene::new(plan)))
    }
}

/// Draws faults that may strike all nodes at once, but destroy nothing that is durable.
fn transient_faults(draws: &Draws, nodes: u8) -> Schedule {
    let mut draw = draws.of("transient faults");
    // The chain changes only while the managers work, so half of the seeds spare them.
    let targets: Vec<u8> = (draw.one_of(&[0, MANAGERS])..nodes).collect();
    let window = draw.one_of(&[MILLI, SECOND, 2 * SECOND])..HEAL;
    let mix =
        FaultMix { nodes, targets: &targets, families: &FaultFamily::DEFAULT, window, settle: RECOVERY };
    let mut schedule = mix.schedule_with_clients(draws, CLIENTS);

    for _ in 0..draw.between(0, 4) {
        schedule.faults.extend(lasting_delay(nodes, &mut draw));
    }
    if draw.percent(20) {
        // Leases tolerate a clock that stops for less than half of the failure timeout.
        let fault = Fault::Freeze { target: Target::Node(draw.node(nodes)), lasts: 400 * MILLI };
        schedule.faults.push(Timed { at: draw.time(&mix.window), fault });
    }
    schedule
}

/// Draws faults that outlast a lease or leave neighbours with different tables, as the generic ones seldom do.
fn lasting_delay(nodes: u8, draw: &mut Draw) -> Vec<Timed> {
    let member = MANAGERS + draw.node(nodes - MANAGERS);
    let at = draw.time(&(SECOND..HEAL - SECOND));
    let lasts = draw.between(200, 3000) * MILLI;
    let hold = move |from, to, at| Timed { at, fault: Fault::Clog { from, to, lasts } };
    let hold_heartbeats = |at| (0..MANAGERS).map(move |manager| hold(member, manager, at));
    let hold_leases = |at| (0..MANAGERS).map(move |manager| hold(manager, member, at));
    match draw.between(0, 5) {
        0 => hold_heartbeats(at).collect(),
        1 => hold_leases(at).collect(),
        // The last leases may arrive after the member was removed.
        2 => hold_leases(at).chain(hold_heartbeats(at + 300 * MILLI)).collect(),
        3 => (MANAGERS..nodes).filter(|peer| *peer != member).map(|peer| hold(peer, member, at)).collect(),
        4 => {
            let fault = Fault::Isolate { target: Target::Node(member), clients_too: false, lasts };
            vec![Timed { at, fault }]
        }
        // The kind of a typed message is the position of its variant.
        _ => vec![Timed { at, fault: Fault::Starve { message: draw.between(0, 7) as u8, to: None, lasts } }],
    }
}

/// Draws faults that damage the disk of one node, and then replace it or disable the node for good. The others are
/// spared, because no chain survives this on its last serving member.
fn one_broken_node(draws: &Draws, nodes: u8) -> Schedule {
    use FaultFamily::{Crashes, DiskDamage, DiskErrors, PowerLosses};
    use Impairment::{CannotReceive, CannotSend, DevicesHang, Down};

    let mut draw = draws.of("broken node");
    let node = draw.node(nodes);
    let families = &[DiskDamage, DiskErrors, Crashes, PowerLosses];
    let mix = FaultMix { nodes, targets: &[node], families, window: 3 * SECOND..HEAL, settle: RECOVERY };
    let mut schedule = mix.schedule_with_clients(draws, CLIENTS);

    let target = Target::Node(node);
    let fault = if draw.percent(40) {
        Fault::LoseDevices { target, restart_after: Some(draw.between(1, 2000) * MILLI) }
    } else {
        Fault::Impair {
            target,
            how: draw.one_of(&[Down, CannotSend, CannotReceive, DevicesHang]),
            lasts: None,
        }
    };
    schedule.faults.push(Timed { at: draw.time(&mix.window), fault });
    schedule
}
