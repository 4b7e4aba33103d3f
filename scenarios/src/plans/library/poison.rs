//! Pages of NVM are poisoned in every part of the journal. A start has to clear those without live data, and to refuse
//! the device for any other.
//!
//! `bit-rot` draws its places among the written bytes, and its metadata copies share a page, so it seldom reaches a repair.

use super::Mix;
use crate::paxos_scene::{device_of, format_of};
use crate::sampler::{Draw, Draws, MILLI, SECOND, Sketch, environment, faults, media};
use seedfast_core::NodeId;
use seedfast_core::journal::Layout;
use seedfast_sim::{Atlas, Cut, Fault, Loss, Nanos, Place, Plan, Target};

/// The scenario of this module.
pub(crate) const POISONED_NVM: Mix =
    Mix::new("poisoned-nvm", "pages of NVM are poisoned: a start clears them, or refuses its device", plan);

fn plan(seed: u64) -> Plan {
    let draws = Draws::new("poisoned-nvm", seed);
    let draw = &mut draws.of("cluster");
    let mut sketch = Sketch::calm(draw.one_of(&[3, 3, 3, 5]), 3, draw.between(50, 90), 3 * SECOND);
    sketch.network = environment::network(draw);
    sketch.disk = environment::disk(draw);
    sketch.turns = environment::turns(draw);
    sketch.workload.padding = draw.between(300, 1_400);
    media::journal(&mut sketch, draw);
    if draw.percent(60) {
        media::small_journal(&mut sketch, draw);
    }
    sketch.workload.nvm = media::ALL_NVM;
    // The server gives each metadata copy a page, and a `TypedLog` has both in one.
    sketch.workload.copy_bytes = draw.one_of(&[4_096, 4_096, 4_096, 8_192, 0]);
    if draw.percent(25) {
        sketch.disk.atlas = Atlas::Everybody;
    }

    let draw = &mut draws.of("poison");
    let when = 700 * MILLI..sketch.heal - 700 * MILLI;
    let usual = draw.node(sketch.nodes);
    for round in 0..draw.between(1, 4) {
        let node = if round == 0 || draw.percent(50) { usual } else { draw.node(sketch.nodes) };
        let at = draw.time(&when);
        poison(&mut sketch, draw, node, at);
    }
    sketch.several(&mut draws.of("stray crashes"), 0..=2, faults::stray_crash, &when);
    sketch.plan()
}

/// Poisons some pages of a node and restarts it. A second crash may interrupt its repairs.
fn poison(sketch: &mut Sketch, draw: &mut Draw, node: u8, at: Nanos) {
    let geometry = device_of(&sketch.workload, NodeId(node));
    let layout = Layout::new(&geometry, &format_of(&sketch.workload)).expect("the journal fits its device");
    let target = Target::Node(node);
    for _ in 0..draw.one_of(&[1, 1, 2, 3]) {
        let length = draw.one_of(&[1, 1, 1, 1, 10_000]);
        let place = match draw.between(0, 7) {
            0..=1 => Place::Range { at: layout.metadata(draw.between(0, 1)), length: 1 },
            2 => Place::Range { at: layout.mark(0), length: 1 },
            3 => Place::Range { at: layout.snapshot(draw.between(1, 2)), length },
            4 => Place::Range { at: draw.between(layout.snapshot(0), layout.log()), length },
            5..=6 => Place::Range { at: draw.between(layout.log(), geometry.capacity - 1), length },
            _ => Place::Drawn(1),
        };
        sketch.fault(at, Fault::Unreadable { target, device: 0, place, lasts: None });
    }
    let crash = |draw: &mut Draw, cut, down| {
        let loss = if draw.percent(60) { Loss::Power } else { Loss::Process };
        Fault::Crash { target, loss, cut, restart_after: Some(down) }
    };
    let stop = at + draw.between(1, 400) * MILLI;
    let down = draw.between(5, 100) * MILLI;
    sketch.fault(stop, crash(draw, Cut::Now, down));
    if draw.percent(40) {
        let cut = draw.one_of(&[Cut::Tear, Cut::AfterWrite]);
        sketch.fault(stop + down + 1, crash(draw, cut, down));
    }
    if draw.percent(15) {
        media::lose_devices(sketch, draw, node, stop + 250 * MILLI);
    }
}
