//! Finds the lines that executables have printed into their own buffers, where no judge reads them.

use crate::kernel::Kernel;
use crate::kernel::console::without_colours;
use crate::kernel::descriptors::ObjectKind;
use crate::platform::go_home;
use libc::{PROT_WRITE, STDERR_FILENO, STDOUT_FILENO};
use seedfast_languages::buffers::{MemoryWords, PendingOutput, has_handles, has_streams};
use seedfast_sim::BTreeSet;
use std::ops::Range;

/// The lines that the processes of a node have not flushed.
#[derive(Default)]
pub struct UnflushedLines {
    /// These include the lines that ended with their process, or that a pipe may or may not have passed on.
    pub all: BTreeSet<String>,
    /// Those for the node's output that a waiting process still holds when the run ends.
    pub overdue: Vec<String>,
}

impl Kernel {
    /// Returns the unflushed lines of the whole run, at its end.
    pub fn unflushed_lines(&mut self) -> UnflushedLines {
        self.search_buffers(true);
        go_home();
        std::mem::take(&mut self.console.unflushed)
    }

    /// Notes what all processes hold, before they end or when the run does.
    pub(in crate::kernel) fn search_buffers(&mut self, is_end_of_run: bool) {
        if self.cluster.supervision.watches_buffers && self.supervisor.is_running {
            self.find_in_processes(|kernel| {
                kernel.search_own_buffers(is_end_of_run);
                None::<()>
            });
        }
    }

    /// Does the same for the current process.
    pub(in crate::kernel) fn search_own_buffers(&mut self, is_end_of_run: bool) {
        // The judges do not read the output of a health check.
        if !self.cluster.supervision.watches_buffers
            || !self.caller.process.space.has_own_runtime()
            || self.command_of_caller().is_some()
            || self.caller.object_id(STDOUT_FILENO).is_err()
        {
            return;
        }
        // A ready thread may be about to flush.
        let is_waiting = is_end_of_run && self.caller.process.threads.ready().is_empty();
        for (descriptor, bytes) in self.pending_output() {
            let is_overdue =
                match self.caller.object_id(descriptor).ok().and_then(|id| self.objects.kind_of(id)) {
                    Some(ObjectKind::Console(_)) => is_waiting,
                    Some(ObjectKind::Pipe(_)) if matches!(descriptor, STDOUT_FILENO | STDERR_FILENO) => false,
                    _ => continue,
                };
            let mut text = Vec::new();
            without_colours(self.caller.bytes(bytes.start, bytes.len()).unwrap_or_default(), &mut text);
            for piece in String::from_utf8_lossy(&text).split_inclusive('\n') {
                let line = piece.trim_end().to_owned();
                if is_overdue && piece.ends_with('\n') && !line.is_empty() {
                    self.console.unflushed.overdue.push(line.clone());
                }
                self.console.unflushed.all.insert(line);
            }
        }
    }

    fn pending_output(&mut self) -> Vec<PendingOutput> {
        let mappings = &self.caller.process.mappings;
        let mut statics = Vec::new();
        let mut heap = None;
        for region in
            mappings.regions().filter(|region| region.protection & PROT_WRITE != 0 && !region.is_shared)
        {
            let Some(source) = &region.source else { continue };
            let path = self.files.path_of(source.inode);
            let name = path.rsplit('/').next().unwrap_or_default();
            // An executable without a loader has its own copy of libc.
            if has_streams(name) || mappings.loader.is_empty() {
                statics.push(region.range.clone());
            }
            if has_handles(name) {
                heap = Some(mappings.heap.clone());
            }
        }
        let mut pending = Vec::new();
        for range in statics {
            pending.extend(self.words(range).streams());
        }
        if let Some(range) = heap {
            pending.extend(self.words(range).handles());
        }
        pending.retain(|(_, bytes)| !bytes.is_empty());
        pending
    }

    fn words(&mut self, range: Range<usize>) -> MemoryWords<'_> {
        let (words, _) = self.caller.bytes(range.start, range.len()).unwrap_or_default().as_chunks();
        MemoryWords { start: range.start, words }
    }
}
