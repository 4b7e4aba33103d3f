//! The scenarios: clients, judges, and the faults that this protocol needs beside the default ones.

mod judge;
#[cfg(test)]
mod tests;

use crate::messages::{CraqRequest, CraqResponse};
use crate::{ChainMember, MANAGERS, protocol};
use judge::{LeasedJudge, ReplicatedJudge, is_complete};
use seedfast::prelude::*;
use seedfast::simulation::harness::sampler::generic::FaultMix;
use seedfast::simulation::harness::sampler::{Draw, Draws, MILLI, SECOND};
use seedfast::simulation::world::{Fault, Impairment, Nanos, Schedule, Target, Timed};

/// The time at which the faults end.
const HEAL: Nanos = 6 * SECOND;

/// Returns the protocol with three members, and further scenarios.
pub fn scenarios() -> Protocol<ChainMember> {
    transient(3).also(transient(2).named("craq-pair", "a chain of two members")).also(broken())
}

fn judged(members: u8) -> Protocol<ChainMember> {
    let registers = ClientWorkload::registers(
        |key, value| CraqRequest::Write(key.to_string(), value.to_string()),
        |key| CraqRequest::Read(key.to_string()),
        |response| match response {
            CraqResponse::Value(value) => {
                Returned::Value(value.as_ref().map(|text| text.parse().expect("clients write only numbers")))
            }
            _ => Returned::Done,
        },
    );
    protocol(members)
        .clients(3, registers.operations(300))
        .judge("replicated", ReplicatedJudge::default)
        .judge("leased", LeasedJudge::default)
        .faults_for(Duration::from_nanos(HEAL))
        .recovers_within(Duration::from_secs(20))
        .device_size(256 << 10)
}

/// Returns a chain that has to be complete again after the default faults.
pub fn recovering(members: u8) -> Protocol<ChainMember> {
    judged(members).converges("complete", is_complete)
}

/// Faults may affect all nodes at once, but destroy nothing that is durable.
fn transient(members: u8) -> Protocol<ChainMember> {
    recovering(members)
        .edit_schedule(move |schedule, draw| add_lease_faults(members, schedule, draw))
        .probe("tail-resolved-read", "a read of a dirty key used the tail's version")
        .probe("lease-expired", "a manager proposed to remove a silent member")
        .probe("stuck-member-left", "a member could not receive or write, and left")
        .probe("sync-interrupted", "the chain changed while a page was written")
        .probe("last-member-returned", "the chain resumed after all members had failed")
}

/// Returns the chain under the default search alone. It tolerates only slow nodes there, because no chain survives the loss
/// of its last serving member.
pub fn unsteered() -> Protocol<ChainMember> {
    judged(3).tolerates(NodeLimit::Minority, &[LastingFault::SlowLinks, LastingFault::SlowDisk])
}

fn broken() -> Protocol<ChainMember> {
    judged(4).named("craq-broken", "one node of seven fails permanently").edit_schedule(break_one_node)
}

/// Draws a schedule whose faults affect only these nodes, from `start` on.
fn confine(schedule: &mut Schedule, targets: &[u8], families: &[FaultFamily], start: Nanos, draw: &mut Draw) {
    let mix = FaultMix { nodes: schedule.nodes, targets, families, window: start..HEAL, settle: SECOND };
    let drawn = mix.schedule_with_clients(&Draws::new("craq", draw.between(0, u64::MAX)), schedule.clients);
    *schedule =
        Schedule { turns: schedule.turns, restart_halted_after: schedule.restart_halted_after, ..drawn };
}

fn add_lease_faults(members: u8, schedule: &mut Schedule, draw: &mut Draw) {
    // The chain changes only while the managers work, so most seeds spare them.
    if draw.percent(60) {
        let targets: Vec<u8> = (0..members).collect();
        confine(schedule, &targets, &FaultFamily::DEFAULT, draw.one_of(&[MILLI, SECOND, 2 * SECOND]), draw);
    }
    for _ in 0..draw.between(0, 4) {
        schedule.faults.extend(lasting_delay(members, draw));
    }
    if draw.percent(20) {
        // Leases tolerate a clock that stops for less than half of the failure timeout.
        let fault = Fault::Freeze { target: Target::Node(draw.node(schedule.nodes)), lasts: 400 * MILLI };
        schedule.faults.push(Timed { at: draw.time(&(MILLI..HEAL)), fault });
    }
}

/// Draws faults that outlast a lease or leave neighbours with different tables, as the generic ones seldom do.
fn lasting_delay(members: u8, draw: &mut Draw) -> Vec<Timed> {
    let member = draw.node(members);
    let at = draw.time(&(SECOND..HEAL - SECOND));
    let lasts = draw.between(200, 3000) * MILLI;
    let hold = move |from, to, at| Timed { at, fault: Fault::Clog { from, to, lasts } };
    let hold_heartbeats = |at| (members..members + MANAGERS).map(move |manager| hold(member, manager, at));
    let hold_leases = |at| (members..members + MANAGERS).map(move |manager| hold(manager, member, at));
    match draw.between(0, 5) {
        0 => hold_heartbeats(at).collect(),
        1 => hold_leases(at).collect(),
        // The last leases may arrive after the member was removed.
        2 => hold_leases(at).chain(hold_heartbeats(at + 300 * MILLI)).collect(),
        3 => (0..members).filter(|peer| *peer != member).map(|peer| hold(peer, member, at)).collect(),
        4 => {
            let fault = Fault::Isolate { target: Target::Node(member), clients_too: false, lasts };
            vec![Timed { at, fault }]
        }
        // The kind of a typed message is the position of its variant.
        _ => vec![Timed { at, fault: Fault::Starve { message: draw.between(0, 7) as u8, to: None, lasts } }],
    }
}

/// Draws faults that damage the disk of one node, and then replace it or disable the node permanently. The others are
/// spared, because no chain survives this on its last serving member.
fn break_one_node(schedule: &mut Schedule, draw: &mut Draw) {
    use FaultFamily::{Crashes, DiskDamage, DiskErrors, PowerLosses};
    use Impairment::{CannotReceive, CannotSend, DevicesHang, Down};

    let node = draw.node(schedule.nodes);
    confine(schedule, &[node], &[DiskDamage, DiskErrors, Crashes, PowerLosses], 3 * SECOND, draw);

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
    schedule.faults.push(Timed { at: draw.time(&(3 * SECOND..HEAL)), fault });
}
