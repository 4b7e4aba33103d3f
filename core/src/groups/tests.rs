//! Tests of what groups share, with processes that have no protocol.

use super::*;
use crate::buffer::Buffer;
use crate::id::{ClusterId, ConnectionId, Incarnation, NodeId, OperationId};
use crate::storage::{Completion, Durability, Geometry, Step};
use crate::time::{Instant, WallTime};
use alloc::vec;

/// A process that does what its operator asks for, and counts its inputs.
#[derive(Default)]
struct Obedient {
    turns: usize,
    completions: usize,
}

impl Process for Obedient {
    fn turn(&mut self, _: Now, input: Input, out: &mut Outbox) {
        self.turns += 1;
        self.completions +=
            usize::from(matches!(input, Input::Completed { op, .. } if op == OperationId::default()));
        let Input::Control(command) = input else { return };
        match &command.bytes[..] {
            b"write" => {
                out.submit(OperationId::default(), DeviceId(0), vec![write(512)], Durability::Durable)
            }
            b"remove" => out.push(Output::Peer { node: NodeId(5), address: None }),
            _ => out.halt("no"),
        }
    }
}

fn write(at: u64) -> Step {
    Step::Write { at, buffer: Buffer::from(vec![1; 512]) }
}

fn burst(groups: &mut Groups<Obedient>, inputs: impl IntoIterator<Item = Input>) -> Vec<Output> {
    let (now, mut out) = (Now { monotonic: Instant::ZERO, wall: WallTime(0) }, Outbox::new(false));
    inputs.into_iter().chain([Input::EndOfBurst]).for_each(|input| groups.turn(now, input, &mut out));
    out.outputs().to_vec()
}

/// Returns the groups 1 to 4, each with 4,096 bytes.
fn started() -> Groups<Obedient> {
    let mut groups = Groups::new(GroupId(1), (0..4).map(|_| Obedient::default()).collect());
    let (incarnation, cluster, node) = (Incarnation(1), ClusterId(1), NodeId(0));
    let devices = vec![Geometry::disk(4 * 4096 + 512)];
    let start =
        Start { incarnation, entropy: [0; 32], cluster, node, devices, queue_depth: 8, frame_limit: 99 };
    burst(&mut groups, [Input::Start(start)]);
    groups
}

fn command(group: u32, text: &str) -> Input {
    let bytes = addressed(GroupId(group), text).into_bytes().into();
    Input::Control(ControlCommand { connection: ConnectionId(1), bytes })
}

#[test]
fn writes_that_arrive_during_a_sync_share_the_next_one_and_idle_groups_get_no_turn() {
    let groups = &mut started();
    let [Output::Submit { op, .. }] = burst(groups, [command(1, "write")])[..] else {
        panic!("one submission")
    };
    assert_eq!([2, 3].map(|group| burst(groups, [command(group, "write")])), [[], []]);
    let outputs = burst(groups, [Input::Completed { op, result: Completion::Done }]);
    let [Output::Submit { op, ref chain, durability: Durability::Durable, .. }] = outputs[..] else {
        panic!("{outputs:?}")
    };
    assert_eq!(*chain, [write(4096 + 512), write(8192 + 512)]);
    burst(groups, [Input::Completed { op, result: Completion::Done }]);
    assert!(groups.processes.iter().map(|group| (group.completions, group.turns)).eq([
        (1, 6),
        (1, 6),
        (1, 6),
        (0, 2)
    ]));
}

#[test]
fn a_peer_is_disconnected_when_the_last_group_has_removed_it() {
    let groups = &mut started();
    assert_eq!([1, 2, 2, 4, 3].map(|group| burst(groups, [command(group, "remove")]).len()), [0, 0, 0, 0, 1]);
}

#[test]
fn nothing_follows_the_halt_of_one_group() {
    let outputs = burst(&mut started(), [command(1, "write"), command(2, "halt"), command(3, "halt")]);
    assert_eq!(outputs, [Output::Halt { why: Buffer::copy_from(b"group 2: no") }]);
}
