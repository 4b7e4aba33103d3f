//! Journals in memory, written by the core's own code, which tests then damage.

use seedfast_core::journal::{
    Checkpoint, DeviceOrigin, ExpectedOwner, Identity, Journal, JournalEvent, Layout, Options, RecordKind,
};
use seedfast_core::{ClusterId, Geometry, GroupId, NodeId};
use seedfast_testkit::device::MemoryDevice;
use seedfast_testkit::journal::JournalHost;

pub(crate) const IDENTITY: Identity = Identity {
    cluster: ClusterId(0xabcd),
    group: GroupId(1),
    node: NodeId(2),
    serial: 0x5eed,
    origin: DeviceOrigin::Founding,
};
const OPTIONS: Options = Options { copy: 512, area: 4096, segment: 4096, segments: 4 };

/// An in-memory device with an open journal.
pub(crate) struct Image {
    pub(crate) host: JournalHost,
    pub(crate) layout: Layout,
    journal: Journal,
}

impl Image {
    /// Creates a newly formatted journal.
    pub(crate) fn new(identity: &Identity) -> Self {
        let mut host =
            JournalHost::new(MemoryDevice::formatted(identity, Geometry::disk(32 << 10), &OPTIONS));
        let Identity { cluster, group, node, .. } = *identity;
        let journal =
            host.recover_as(ExpectedOwner { cluster, group, node }).expect("the journal is new").journal;
        Image { host, layout: *journal.layout(), journal }
    }

    /// Creates an idle journal with `count` votes, each in its own group. All but the last are known to be decided.
    pub(crate) fn with_votes(count: u64) -> Self {
        let mut image = Image::new(&IDENTITY);
        (0..count).for_each(|slot| image.vote(slot, slot));
        image.rest();
        image
    }

    /// Writes a vote of 100 bytes for `slot` in its own group.
    pub(crate) fn vote(&mut self, slot: u64, decided: u64) {
        let id = (slot + 100).to_le_bytes();
        self.journal.append(RecordKind::Vote, slot, 0x101, 0, &[&id, &[7; 92]], &mut self.host.out);
        self.journal.commit(decided, false, &mut self.host.out).expect("there is room");
        self.settle();
    }

    /// Writes the idle mark.
    pub(crate) fn rest(&mut self) {
        self.journal.rest(&mut self.host.out);
        self.settle();
    }

    /// Writes a snapshot of three pieces below `slot`, and a checkpoint that refers to it.
    pub(crate) fn snapshot(&mut self, slot: u64) {
        self.journal.begin_snapshot(slot, 0).expect("there is room");
        for piece in 0..3_u8 {
            self.journal
                .write_piece(&[&[piece; 300]], piece == 2, &mut self.host.out)
                .expect("there is room");
            self.settle();
        }
        self.journal.finish_snapshot(1, &mut self.host.out).expect("nothing is in flight");
        let durable = self.settle().into_iter().find_map(|happened| match happened {
            JournalEvent::SnapshotDurable(snapshot) => Some(snapshot),
            _ => None,
        });
        let checkpoint = Checkpoint {
            promised: 0x101,
            decided: slot,
            snapshot: durable,
            covered: slot,
            configuration: None,
        };
        self.journal.checkpoint(&checkpoint, &mut self.host.out).expect("nothing is in flight");
        self.settle();
    }

    fn settle(&mut self) -> Vec<JournalEvent> {
        self.host.settle(&mut self.journal)
    }

    /// Returns the device's bytes with these bits of one byte inverted.
    pub(crate) fn flipped(&self, at: usize, bits: u8) -> Vec<u8> {
        let mut bytes = self.host.bytes.clone();
        bytes[at] ^= bits;
        bytes
    }

    /// Returns the offset of record `number`. All records have the same length.
    pub(crate) fn record(&self, number: u64) -> usize {
        (self.layout.log() + (number - 1) * self.layout.padded(204)) as usize
    }
}
