//! A driver of `Replica` that takes its time to preserve an outvoted state, and then permits the repair.

#[path = "../miscounting.rs"]
mod miscounting;

use seedfast_core::{ConnectionId, ControlCommand, Duration, Input};

fn control(text: &str) -> Input {
    Input::Control(ControlCommand { connection: ConnectionId(9), bytes: text.as_bytes().to_vec().into() })
}

fn main() {
    for (first, seconds) in [(None, 50), (Some("repair manually"), 300)] {
        let (mut group, id) = miscounting::outvoted();
        group.nodes[id].inbox.extend(first.map(control));
        group.run(Duration::from_secs(seconds));
        assert!(group.nodes[id].replica.awaits_repair());
        group.nodes[id].inbox.push_back(control("repair"));
        group.run(Duration::from_secs(2));
        miscounting::assert_repaired(group, id);
    }
}
