//! What the tasks of the disk are to the world's device.
//!
//! The device supplies durations, errors and damage. Only damage needs the data, of which the device keeps two copies and
//! the trace a third. In a run without damage, each write is therefore a short record of its blocks and their checksum.
//! The operations and their steps are the same in both cases, and so are their draws.

use super::disk::{DiskTask, PageWrite, READ_AHEAD};
use super::{FileStore, PAGE};
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_boundary::{DeviceId, Durability, Geometry, OperationId, Outbox, Range, Step};

const DEVICE: DeviceId = DeviceId(0);
/// The length of a record. It has two atomic units, so that a crash can be aimed at its middle as at that of a page.
const RECORD: u32 = 16;
/// Maximum number of records for one sync. The device compares each write with all others in flight.
const MOST_RECORDS: usize = 4096;

impl FileStore {
    pub(super) fn geometry(&self) -> Geometry {
        let disk = Geometry::disk(u64::from(u32::MAX) * PAGE);
        if self.setup.may_be_damaged {
            disk
        } else {
            Geometry { atomic: RECORD / 2, alignment: RECORD / 2, ..disk }
        }
    }

    pub(super) fn submit(&mut self, task: &DiskTask, op: OperationId, out: &mut Outbox) {
        match *task {
            DiskTask::Load(..) | DiskTask::LoadOne(..) if !self.setup.may_be_damaged => {
                out.read(op, DEVICE, Range { at: 0, length: RECORD.into() });
            }
            DiskTask::Load(inode, first) => out.read(op, DEVICE, self.plan_read(inode, first, READ_AHEAD)),
            DiskTask::LoadOne(inode, page) => out.read(op, DEVICE, self.plan_read(inode, page, 1)),
            // A commit writes nothing, or it would use up the errors that a schedule has aimed at the program.
            DiskTask::Drain | DiskTask::Commit(_) => {
                out.submit(op, DEVICE, vec![Step::Drain], Durability::Visible)
            }
            DiskTask::Journal => {
                let mut buffer = out.buffer();
                buffer.resize(self.geometry().atomic as usize, 0);
                let mut chain = out.chain();
                chain.push(Step::Write { at: 0, buffer: buffer.freeze() });
                out.submit(op, DEVICE, chain, Durability::Visible);
            }
            DiskTask::Sync(ref request) => {
                let has_data = self.setup.may_be_damaged;
                let runs = self.plan_writes(request).chunk_by(|write, next| write.block + 1 == next.block);
                let mut chain = out.chain();
                if has_data {
                    chain.extend(runs.map(|run| write_data(run, out)));
                } else {
                    chain.extend(
                        runs.take(MOST_RECORDS).zip(1..).map(|(run, place)| write_record(run, place, out)),
                    );
                }
                out.submit(op, DEVICE, chain, Durability::Durable);
            }
        }
    }
}

fn write_data(run: &[PageWrite], out: &mut Outbox) -> Step {
    let mut buffer = out.buffer();
    run.iter().for_each(|write| buffer.extend_from_slice(write.version.bytes()));
    Step::Write { at: u64::from(run[0].block) * PAGE, buffer: buffer.freeze() }
}

/// With the checksum in the trace, two runs that store different data still differ.
fn write_record(run: &[PageWrite], place: u32, out: &mut Outbox) -> Step {
    let checksum = run.iter().fold(0, |sum, write| xxh3_64_with_seed(write.version.bytes(), sum));
    let mut buffer = out.buffer();
    buffer.extend_from_slice(&run[0].block.to_le_bytes());
    buffer.extend_from_slice(&(run.len() as u32).to_le_bytes());
    buffer.extend_from_slice(&checksum.to_le_bytes());
    Step::Write { at: (place * RECORD).into(), buffer: buffer.freeze() }
}
