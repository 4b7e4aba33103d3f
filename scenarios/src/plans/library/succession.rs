//! Leaders replace each other quickly, and messages of earlier leaders arrive late.
//!
//! Agreement depends on how an acceptor handles a message of a leader that was replaced long ago. So leaders crash or
//! are isolated again and again, each time for little longer than an election takes, while replicas repeat old messages
//! ([`stray`]) and lose with each restart what was not durable. There are few commands, so that the same
//! slots are proposed under several ballots.

use super::Mix;
use crate::sampler::{Draws, MILLI, Sketch, environment, faults, media};
use crate::stray;
use seedfast_sim::{Fault, Plan, Target};

/// The scenario of this module.
pub const SUCCESSION: Mix = Mix::new(
    "succession",
    "leaders replace each other quickly, and messages of earlier ones arrive late",
    plan,
);

fn plan(seed: u64) -> Plan {
    let draws = Draws::new("succession", seed);
    let mut draw = draws.of("cluster");
    let (nodes, workers) = (draw.one_of(&[3, 5, 5]), draw.between(3, 6) as u8);
    let heal = draw.between(5_000, 8_000) * MILLI;
    let mut sketch = Sketch::calm(nodes, workers, draw.between(60, 150), heal);
    sketch.network = environment::unreliable(sketch.network, &mut draws.of("network"), 60_000);
    sketch.disk = environment::disk(&mut draws.of("disk"));
    sketch.workload.stray =
        if draw.percent(80) { stray::OLD | stray::LATE } else { stray::OLD | stray::FORGED };
    sketch.workload.window = draw.one_of(&[2, 4, 32]);
    sketch.workload.snapshot_slots = draw.one_of(&[4, 8, 32]);
    sketch.workload.tail_slots = draw.between(0, 4);

    let mut draw = draws.of("succession");
    let mut at = draw.between(900, 1_500) * MILLI;
    while at < heal - 300 * MILLI {
        let when = at..at + 50 * MILLI;
        match draw.between(0, 5) {
            0 => faults::delayed_sender(&mut sketch, &mut draw, &when),
            1 => faults::delayed_receiver(&mut sketch, &mut draw, &when),
            2 => {
                let lasts = draw.between(300, 900) * MILLI;
                let clients_too = draw.percent(30);
                sketch.fault(at, Fault::Isolate { target: Target::Focus, clients_too, lasts });
            }
            3 => media::torn_writes(&mut sketch, &mut draw, &when, 2),
            _ => {
                let restart = draw.between(20, 700) * MILLI;
                let crash = faults::crash(&mut draw, Target::Focus, restart);
                sketch.fault(at, crash);
                if draw.percent(50) {
                    let (node, restart) = (Target::Node(draw.node(nodes)), draw.between(5, 300) * MILLI);
                    let crash = faults::crash(&mut draw, node, restart);
                    sketch.fault(at + draw.between(1, 600) * MILLI, crash);
                }
            }
        }
        at += draw.between(350, 1_000) * MILLI;
    }
    sketch.plan()
}
