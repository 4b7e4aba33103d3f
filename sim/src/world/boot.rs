//! The steps of a [boot](super::run::begin_boot) whose length is found while it runs.

use super::World;
use crate::scene::Scene;
use crate::trace::TraceSink;
use seedfast_boundary::Instant;

/// Continues a boot up to a time, or only up to the event after which `is_done` returns true.
pub fn continue_boot(
    world: &mut World,
    until: Instant,
    is_done: &dyn Fn() -> bool,
    scene: &mut dyn Scene,
    trace: &mut dyn TraceSink,
) {
    let ran = crate::panics::catch(|| {
        while !is_done() && !world.has_ended() {
            if world.cx.timeline.first().is_none_or(|next| next.at() > until.as_nanos()) {
                return world.cx.timeline.idle_until(until.as_nanos());
            }
            world.step(scene, trace);
        }
    });
    if let Err(panic) = ran {
        world.cx.panicked(*panic);
    }
}

/// Gives each node a turn, in which it can move its timers.
pub fn wake_all_nodes(world: &mut World) {
    for node in 0..world.nodes.count() {
        world.nodes[node].wake(&mut world.cx);
    }
}
