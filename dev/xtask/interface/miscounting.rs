//! A group for the drivers of the releases, in which one replica miscounts once.

use seedfast_core::client::{Status, Verb};
use seedfast_core::codec::Malformed;
use seedfast_core::journal::Options;
use seedfast_core::machine::{Buffered, StateMachine};
use seedfast_core::{Duration, SessionId, WallTime};
use seedfast_testkit::cluster::TestCluster;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// What the next replica that applies a command adds by mistake.
static ERROR: AtomicU64 = AtomicU64::new(0);

#[derive(Default)]
pub struct Counter(u64);

impl StateMachine for Counter {
    fn apply(&mut self, _: WallTime, _: &[u8], _: &mut Vec<u8>) {
        self.0 += 1 + ERROR.swap(0, Relaxed);
    }

    fn query(&self, _: &[u8], _: &mut Vec<u8>) {}

    fn snapshot(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.0.to_le_bytes());
    }

    fn restore(bytes: &[u8]) -> Result<Self, Malformed> {
        Ok(Counter(u64::from_le_bytes(bytes.try_into().map_err(|_| Malformed)?)))
    }

    fn digest(&self) -> u64 {
        self.0
    }
}

pub type Group = TestCluster<Buffered<Counter>>;

fn write(group: &mut Group) {
    let leader = group.elect();
    group.responses.clear();
    group.request(leader, Verb::Once, SessionId::NONE, 1, &[0; 20_000]);
    group.run(Duration::from_millis(50));
    assert_eq!(group.statuses(), [Status::Done]);
}

/// Returns a group, and the replica that it has outvoted within the last seconds.
pub fn outvoted() -> (Group, usize) {
    let options = Options { copy: 512, area: 64 << 10, segment: 1 << 20, segments: 4 };
    let mut group = Group::of(3, &options, |config| config.snapshot_bytes = 1 << 20);
    let leader = group.elect();
    group.run(Duration::from_secs(2));
    ERROR.store(7, Relaxed);
    write(&mut group);
    group.run(Duration::from_secs(5));
    (group, leader)
}

/// Checks that the group needs only this replica and one other, for more writes than a log holds.
pub fn assert_repaired(mut group: Group, id: usize) {
    assert_eq!(group.nodes[id].replica.quarantine(), None);
    assert_eq!(group.status(id).digest, group.status((id + 1) % 3).digest);
    group.crash((id + 1) % 3);
    group.run(Duration::from_secs(5));
    (0..300).for_each(|_| write(&mut group));
}
