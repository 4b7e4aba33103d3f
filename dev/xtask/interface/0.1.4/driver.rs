//! A driver of `Replica` that sends no command. Its outvoted replica is repaired, also after a restart.

#[path = "../miscounting.rs"]
mod miscounting;

use seedfast_core::Duration;

fn main() {
    for restarts in [false, true] {
        let (mut group, id) = miscounting::outvoted();
        if restarts {
            group.restart_with(id, |_| ());
        }
        group.run(Duration::from_secs(90));
        miscounting::assert_repaired(group, id);
    }
}
