//! The default mix: every family of faults, in a different combination for each seed.
//!
//! Two events occur in every run, because a run without them shows little: the leader crashes while clients are busy
//! and recovers, and a leader is isolated until another one decides commands in its place (a third node crashes in the
//! meantime). Each of the other families is included or left out at random (Groce and others, "Swarm Testing", 2012):
//! more crashes, also during recovery; a power loss on all nodes; partitions and bad links; loss, duplication,
//! reordering and corruption of messages; the loss of all messages of one kind; pauses and slow turns; clock faults;
//! slow, failing, full, damaged and lost devices; small journals, windows, batches and session tables; planned changes
//! of the leader and of the members; leases; one-sided accepts over RDMA; old builds and upgrades; a second group.
//! In a few runs a minority stays impaired after all other faults have ended,
//! and clients continue: see `partial-failure`.
//!
//! One seed in seven has the same clusters and features, but the faults of a user's protocol instead (`sampler/shared.rs`).

use super::Mix;
use crate::sampler::clients::{clients, many_sessions};
use crate::sampler::{
    Draw, Draws, Family, MILLI, SECOND, Sketch, age, bounds, cost, environment, faults, features, impaired,
    media, operator, rdma, shared, space,
};
use crate::{groups, strange};
use seedfast_sim::{Fault, Nanos, Plan};
use std::ops::Range;

/// The scenario of this module.
pub const EVERYTHING: Mix = Mix::new(
    "everything",
    "the default mix: crashes, partitions, and faults of clocks, networks and disks",
    plan,
)
.with_scene(groups::scene);

/// Maximum deviation of a clock's rate in parts per billion: a fifth.
const DRIFT: u64 = 200_000_000;

/// Draws the number of replicas: 3 in most runs, because the cost grows with it, in some up to 7, and rarely so few that
/// none may fail.
fn size(draw: &mut Draw) -> u8 {
    match draw.between(0, 99) {
        0 => 1,
        1 => 2,
        2..=15 => 4,
        16..=18 => 6,
        19..=22 => 7,
        23..=41 => 5,
        _ => 3,
    }
}

/// A function that adds the faults and the operator's requests of a run.
type Disturbance = fn(Sketch, &Draws) -> Sketch;

fn plan(seed: u64) -> Plan {
    // The seeds with one-sided accepts have the same remainder, so that `--shard 3/4` selects them.
    let has_regions = seed % 4 == 2;
    if shared::takes(seed) {
        return shared::plan(crossed(seed, has_regions, with_operator), seed, groups::plan);
    }
    groups::plan(crossed(seed, has_regions, with_faults))
}

pub(super) fn with_regions(seed: u64) -> Plan {
    let has_regions = true;
    groups::plan(crossed(seed, has_regions, with_faults))
}

fn crossed(seed: u64, has_regions: bool, disturb: Disturbance) -> Sketch {
    let draws = Draws::new("everything", seed);
    let mut sketch = cluster(&draws, 0);
    // These features come before the faults, because the duration of a run with an impairment depends on them.
    features::enlarge(&mut sketch, &draws, has_regions);
    let mut sketch = disturb(sketch, &draws);
    if has_regions {
        rdma::regions(&mut sketch, &mut draws.of("rdma"));
    }
    features::cross(&mut sketch, &draws, DRIFT / 1_000 + 1_000);
    sketch
}

/// Draws a run whose batches, devices and deadlines allow for commands of at least `longest` bytes.
pub(crate) fn sketch(seed: u64, longest: u64) -> Sketch {
    let draws = Draws::new("everything", seed);
    with_faults(cluster(&draws, longest), &draws)
}

/// Draws a run like [`sketch`], but without the faults that [`shared::plan`] replaces.
pub(crate) fn sketch_for_shared_faults(seed: u64, longest: u64) -> Sketch {
    let draws = Draws::new("everything", seed);
    with_operator(cluster(&draws, longest), &draws)
}

fn cluster(draws: &Draws, longest: u64) -> Sketch {
    let mut draw = draws.of("cluster");
    let (nodes, workers) = (size(&mut draw), draw.between(5, 6) as u8);
    let mut sketch = Sketch::calm(nodes, workers, draw.between(110, 170), draw.between(6_600, 8_000) * MILLI);
    sketch.workload.audited = 1;
    environment(&mut sketch, draws);
    limits(&mut sketch, &mut draws.of("limits"));
    sketch.workload.padding = sketch.workload.padding.max(longest);
    bounds(&mut sketch, draws);
    stray(&mut sketch, &mut draws.of("stray messages"));
    sketch
}

fn with_faults(mut sketch: Sketch, draws: &Draws) -> Sketch {
    faults::leader_crash(&mut sketch, &mut draws.of("leader crash"), &(900 * MILLI..1_500 * MILLI));
    faults::isolation_and_crash(&mut sketch, &mut draws.of("isolation"), &(2_800 * MILLI..3_400 * MILLI));
    if draws.of("second isolation?").percent(97) {
        // During the first one, the two together would leave no quorum to elect a successor.
        faults::isolation(&mut sketch, &mut draws.of("second isolation"), &(5_400 * MILLI..6_000 * MILLI));
    }

    // Writes are torn in every run: power fails while slow writes are in flight.
    let mut draw = draws.of("torn writes");
    media::torn_everywhere(&mut sketch, &mut draw, &(1_600 * MILLI..2_200 * MILLI));
    media::torn_everywhere(&mut sketch, &mut draw, &(300 * MILLI..350 * MILLI));
    let times = draw.between(2, 4);
    media::torn_writes(&mut sketch, &mut draw, &(3_400 * MILLI..4_000 * MILLI), times);
    // Other faults may have stopped all writes until then.
    media::torn_writes(&mut sketch, &mut draw, &(5_800 * MILLI..6_200 * MILLI), 2);
    // In a large sector, most tears hit only the padding after a record.
    if sketch.workload.sector > 0 && sketch.workload.nvm == 0 {
        media::torn_everywhere(&mut sketch, &mut draw, &(2_400 * MILLI..2_600 * MILLI));
        media::torn_everywhere(&mut sketch, &mut draw, &(4_000 * MILLI..4_200 * MILLI));
    }

    // The other families of faults may overlap with the ones above.
    let when = 500 * MILLI..sketch.heal - 400 * MILLI;
    let families: [(&str, u64, u64, Family); 16] = [
        ("stray crashes", 50, 3, faults::stray_crash),
        ("crashes mid-write", 50, 3, faults::crash_mid_write),
        ("late ears", 40, 3, faults::delayed_receiver),
        ("blackout", 15, 1, faults::blackout),
        ("partitions", 30, 2, faults::partition),
        ("bad links", 40, 4, faults::bad_link),
        ("late voices", 35, 2, faults::delayed_sender),
        ("degraded", 30, 2, faults::degrade),
        ("starved", 30, 2, faults::starve),
        ("gaps", 10, 1, space::gaps),
        ("sluggish", 40, 3, faults::slow_process),
        ("odd clocks", 40, 4, |sketch, draw, when| faults::clock_fault(sketch, draw, when, DRIFT)),
        ("tired disks", 30, 2, faults::slow_device),
        ("failed syncs", 15, 2, media::failed_sync),
        ("full disks", 15, 2, media::full_disk),
        ("operator", 30, 3, operator::steer),
    ];
    // A node that lost its durable state no longer votes, so the cluster may not tolerate the loss of a leader
    // afterwards. These faults therefore come last.
    let late = 4_000 * MILLI..when.end;
    let lasting: [(&str, u64, u64, Family); 2] =
        [("damage", 25, 2, media::any_damage), ("lost devices", 15, 1, media::any_loss)];
    let all = families.map(|family| (family, &when)).into_iter().chain(lasting.map(|family| (family, &late)));
    for ((name, percent, most, family), when) in all {
        let mut draw = draws.of(name);
        if draw.percent(percent) {
            sketch.several(&mut draw, 1..=most, family, when);
        }
    }
    operator::reset(&mut sketch);
    // These runs take twice as long as others. Slow devices are always combined with an impairment, because elections
    // take long then, and only clients that continue show whether they end.
    let mut draw = draws.of("impaired");
    // With the values of `bounds::large`, a longer run would write hundreds of megabytes.
    let is_large = sketch.workload.segment_kib == bounds::LARGE_SEGMENT_KIB;
    if (draw.percent(8) && !is_large) || sketch.disk.sync_min >= bounds::SLOW_SYNC {
        let strikes = sketch.heal..sketch.heal + SECOND;
        if impaired::may_depend_on_one_node(&sketch) && draw.percent(30) {
            impaired::one_connected_node(&mut sketch, &mut draw, &strikes);
        } else {
            impaired::minority(&mut sketch, &mut draw, &strikes);
        }
        // In a smaller table every client evicts the session of another one before that is used, so that no service can
        // be required. Surplus sessions count too: on slow devices they are still being opened after the heal.
        let workload = &mut sketch.workload;
        workload.sessions = workload.sessions.max(2 * u64::from(sketch.workers) + 2 + workload.openings);
        sketch.go_on();
    }
    // They come late too, because a cluster that has shrunk may not tolerate the isolation of its leader.
    changes_of_members(&mut sketch, &mut draws.of("members"), &late);
    // A clock that stops breaks every bound of its drift.
    let mut draw = draws.of("leases");
    if draw.percent(25) && !sketch.faults.iter().any(|timed| matches!(timed.fault, Fault::Freeze { .. })) {
        operator::leases(&mut sketch, &mut draw, DRIFT / 1_000 + 1_000);
        operator::restarts_without_leases(&mut sketch, &mut draws.of("restarts without leases"));
    }
    cost::bound_copies(&mut sketch);
    sketch
}

/// Draws what an operator does and configures, so that triggers also interrupt transfers and changes of the members.
fn with_operator(mut sketch: Sketch, draws: &Draws) -> Sketch {
    let when = 500 * MILLI..sketch.heal - 400 * MILLI;
    let mut draw = draws.of("operator");
    if draw.percent(30) {
        sketch.several(&mut draw, 1..=3, operator::steer, &when);
    }
    operator::reset(&mut sketch);
    changes_of_members(&mut sketch, &mut draws.of("members"), &when);
    let mut draw = draws.of("leases");
    if draw.percent(25) {
        operator::leases(&mut sketch, &mut draw, DRIFT / 1_000 + 1_000);
        operator::restarts_without_leases(&mut sketch, &mut draws.of("restarts without leases"));
    }
    cost::bound_copies(&mut sketch);
    sketch
}

/// Draws changes of the members, unless a fault of the run is permanent. [`features::cross`] draws those of such runs.
fn changes_of_members(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    if sketch.nodes >= 4 && draw.percent(50) && !sketch.has_permanent_fault() {
        sketch.workload.spares = 1;
        sketch.several(draw, 3..=8, operator::change_members, when);
    }
}

fn environment(sketch: &mut Sketch, draws: &Draws) {
    let mut draw = draws.of("network");
    sketch.network = environment::network(&mut draw);
    if draw.percent(40) {
        sketch.network = environment::unreliable(sketch.network, &mut draw, 40_000);
    }
    sketch.disk = environment::disk(&mut draws.of("disk"));
    media::journal(sketch, &mut draws.of("journal"));
    sketch.turns = environment::turns(&mut draws.of("turns"));
    let mut draw = draws.of("clocks");
    if draw.percent(60) {
        sketch.clocks = environment::clocks(&mut draw, sketch.nodes, DRIFT);
    }
}

/// Draws limits that are so low that the run reaches them.
fn limits(sketch: &mut Sketch, draw: &mut Draw) {
    let workload = &mut sketch.workload;
    workload.strange = if draw.percent(50) { draw.between(1, strange::KINDS) } else { 0 };
    workload.lists = draw.between(1, 6);
    workload.read_percent = draw.between(10, 40);
    if draw.percent(25) {
        workload.window = draw.between(1, 4);
    }
    workload.eager = draw.one_of(&[1, 1, 1, 2, 4_096]);
    // Messages of the simulated network take milliseconds.
    workload.gather_micros = draw.one_of(&[1_000, 1_000, 0, 20_000, 100_000]);
    workload.rest_micros = draw.one_of(&[10_000, 10_000, 0, 1_000, 100_000]);
    if draw.percent(25) {
        workload.batch_commands = draw.between(1, 3);
    }
    if draw.percent(15) {
        workload.sessions = draw.between(2, 8);
    }
    if draw.percent(10) {
        workload.log_kib = draw.between(20, 60);
    }
    // Records that span sectors can be torn on disks too.
    workload.padding = draw.between(400, 1_500);
    if draw.percent(35) {
        media::small_journal(sketch, draw);
    }
    clients(&mut sketch.workload, draw);
    if draw.percent(2) {
        many_sessions(&mut sketch.workload, draw);
    }
}

/// Draws which messages replicas send that a correct network does not deliver.
fn stray(sketch: &mut Sketch, draw: &mut Draw) {
    if draw.percent(30) {
        sketch.workload.stray = draw.between(1, 7);
    }
}

/// Draws bounds and counters: a server's values, and edge cases.
fn bounds(sketch: &mut Sketch, draws: &Draws) {
    let mut draw = draws.of("sizeless");
    if draw.percent(2) {
        bounds::sizeless(sketch, &mut draw, 1_500);
    }
    bounds::replica(sketch, &mut draws.of("bounds"));
    bounds::store(sketch, &mut draws.of("store"));
    let mut draw = draws.of("sizes");
    match draw.between(0, 399) {
        0 if sketch.nodes <= 5 => bounds::large(sketch, &mut draw),
        1..=10 => bounds::small_areas(sketch, &mut draw),
        11..=18 => bounds::slow_syncs(sketch, &mut draw),
        340.. if sketch.workload.padding <= 1_500 => space::elections_without_decisions(sketch, &mut draw),
        _ => {}
    }
    age::numbers(sketch, &mut draws.of("numbers"));
    let mut draw = draws.of("age");
    if draw.percent(35) {
        age::old(sketch, &mut draw);
    }
    bounds::frames(sketch, &mut draws.of("frames"));
}
