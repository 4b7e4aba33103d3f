//! Records the data in which a report looks for a value: the traffic of sockets, and the text in files.

use super::narration::direction;
use crate::kernel::base::ObjectId;
use crate::kernel::descriptors::ObjectKind;
use crate::kernel::{Kernel, SystemCall};
use seedfast_boundary::checksum::xxh3_64;
use seedfast_sim::explanation::{ProgramAction, TrafficKind};
use seedfast_sim::{BTreeMap, BTreeSet};

/// Maximum number of bytes of one transfer that are searched for text.
pub(super) const SEARCHED_BYTES: usize = 32 << 10;
/// Maximum number of bytes of text that are kept of a node's files.
const KEPT_BYTES: usize = 16 << 20;
/// The least number of printable bytes in a row that count as text within binary data.
const SHORTEST_TEXT: usize = 4;

/// The files that a node has written.
#[derive(Default)]
pub(super) struct WrittenFiles {
    /// For each inode, the hashes of the texts in its binary data.
    texts: BTreeMap<usize, BTreeSet<u64>>,
    kept: usize,
}

impl WrittenFiles {
    /// Returns the text in bytes that were written or read.
    pub(super) fn text_of(&mut self, inode: usize, bytes: &[u8], writes: bool) -> String {
        let known = self.texts.entry(inode).or_default();
        let is_plain = |text: &&str| text.chars().all(|c| !c.is_control() || c.is_whitespace());
        let text = str::from_utf8(bytes).ok().filter(is_plain).map(str::to_owned).unwrap_or_else(|| {
            // A database writes a page again for each row that it adds.
            let runs = bytes.split(|byte| !byte.is_ascii_graphic() && !b" \n".contains(byte));
            let new =
                runs.filter(|run| run.len() >= SHORTEST_TEXT && (!writes || known.insert(xxh3_64(run))));
            new.flat_map(|run| ["\0", str::from_utf8(run).unwrap_or_default()]).collect()
        });
        self.kept += text.len();
        text
    }
}

impl Kernel {
    /// Returns the inode of a file whose text is kept. That excludes the modules that a runtime loads.
    pub(super) fn followed_inode(&mut self, id: ObjectId, writes: bool) -> Option<usize> {
        let ObjectKind::File(open) = self.objects.kind_of(id)? else { return None };
        let inode = open.inode();
        let files = &self.diagnosis.as_ref()?.written;
        let is_followed = (writes || files.texts.contains_key(&inode)) && files.kept < KEPT_BYTES;
        (is_followed && !self.supervisor.is_preparing).then_some(inode)
    }

    /// Records that a thread has waited in vain for data on one socket. It may close that only much later.
    pub(super) fn record_expiry(&mut self, thread: usize, call: &SystemCall, result: i64) {
        let [first, count, ..] = call.arguments;
        let fd = match call.number {
            _ if self.caller.call.deadline.is_none() || self.activity(thread).turn == self.caller.turn => {
                None
            }
            libc::SYS_poll | libc::SYS_ppoll if result == 0 && count == 1 => {
                self.caller.get_u32(first).ok().map(|fd| fd as usize)
            }
            _ => (direction(call) == Some(false) && result == -i64::from(libc::EAGAIN)).then_some(first),
        };
        if let Some((id, _)) = fd.and_then(|fd| self.file_or_socket(fd))
            && let Some(ObjectKind::Socket(socket)) = self.objects.kind_of(id)
        {
            self.network.tap_expiry(socket);
            self.record_traffic(Some(thread));
        }
    }

    /// Records the traffic since the last call of this.
    pub(super) fn record_traffic(&mut self, thread: Option<usize>) {
        let Some(tap) = &mut self.network.usage.tap else { return };
        for event in std::mem::take(&mut tap.events) {
            let origin = match event.kind {
                TrafficKind::Sent => self.origin_of(thread),
                _ => (thread.map(|thread| self.thread_label(thread)).unwrap_or_default(), None),
            };
            let outputs = self.diagnosis().scanned;
            self.record_from(origin, ProgramAction::default(), outputs);
            if let Some(recorded) = self.diagnosis().actions.back_mut() {
                recorded.traffic = Some(Box::new(event));
            }
        }
    }
}
