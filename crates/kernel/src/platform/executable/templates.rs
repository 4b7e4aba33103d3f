//! The frozen processes of which cached starts are forks. A job keeps them from run to run, in spite of its checkpoint.
//!
//! The simulator's memory is restored after each run, so the table and the kernel's record of each template lie in a
//! file that is not. An eviction costs only the time to build a template again.

use super::ExecutableSpace;
use super::shortcuts::CallShortcuts;
use super::sys_process::FrozenProcess;
use super::sys_shared::memory_file;
use crate::platform::sys_status::OrExhausted;
use crate::platform::{GENERAL_REGISTERS, MappingArea};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::os::unix::fs::FileExt;

/// The bounds of one job: the number of templates, and the bytes that they have allocated.
const MOST_TEMPLATES: usize = 96;
const MOST_MEMORY: usize = 512 << 20;
/// The distance between two slots of the sparse file. The first has the table.
const SLOT_LENGTH: u64 = 1 << 32;
/// The first slot that no template uses.
pub(super) const SPARE_SLOT: usize = MOST_TEMPLATES + 1;

thread_local! {
    static TEMPLATES: File = memory_file(c"templates").or_exhausted("create a file in memory");
}

pub(super) fn read_slot(slot: usize) -> Option<Vec<u8>> {
    TEMPLATES.with(|file| {
        let (at, mut length) = (slot as u64 * SLOT_LENGTH, [0; 8]);
        file.read_exact_at(&mut length, at).ok()?;
        let mut bytes = vec![0; usize::from_le_bytes(length)];
        file.read_exact_at(&mut bytes, at + length.len() as u64).ok().map(|()| bytes)
    })
}

pub(super) fn write_slot(slot: usize, bytes: &[u8]) {
    let record = [&bytes.len().to_le_bytes(), bytes].concat();
    TEMPLATES
        .with(|file| file.write_all_at(&record, slot as u64 * SLOT_LENGTH))
        .or_exhausted("write a file in memory");
}

#[derive(Clone, Copy, Serialize, Deserialize)]
struct TemplateEntry {
    key: u64,
    /// Which start of a run it serves, from 1.
    number: u64,
    slot: usize,
    memory: usize,
    /// `None` if the record only says why there is no template.
    process: Option<FrozenProcess>,
}

#[derive(Default, Serialize, Deserialize)]
struct TemplateTable {
    /// The entries in the order of their last use.
    entries: Vec<TemplateEntry>,
    /// The number of entries that were ever added.
    added: u32,
}

impl TemplateTable {
    fn load() -> Self {
        // The slot is a hole if only later ones were written.
        read_slot(0)
            .filter(|bytes| !bytes.is_empty())
            .map_or_else(Self::default, |bytes| serde_json::from_slice(&bytes).expect("the job wrote it"))
    }

    fn save(&self) {
        write_slot(0, &serde_json::to_vec(self).expect("it consists of numbers"));
    }

    fn touch(&mut self, key: u64) -> Option<TemplateEntry> {
        let position = self.entries.iter().position(|entry| entry.key == key)?;
        self.entries[position..].rotate_left(1);
        self.entries.last().copied()
    }

    /// Adds an entry, and returns its slot and the entries that it evicts.
    fn add(
        &mut self,
        key: u64,
        number: u64,
        memory: usize,
        process: Option<FrozenProcess>,
    ) -> (usize, Vec<TemplateEntry>) {
        let mut evicted = Vec::new();
        let is_full = |entries: &[TemplateEntry]| {
            entries.len() == MOST_TEMPLATES
                || entries.iter().map(|entry| entry.memory).sum::<usize>() + memory > MOST_MEMORY
        };
        while !self.entries.is_empty() && is_full(&self.entries) {
            // Few runs reach a late restart. By age alone, a run that needs more than fits would never find a template.
            let staleness = |at: &usize| (self.entries.len() - at) as u64 * self.entries[*at].number.pow(2);
            let stalest = (0..self.entries.len()).max_by_key(staleness).expect("it is not empty");
            evicted.push(self.entries.remove(stalest));
        }
        let is_free = |slot: &usize| self.entries.iter().all(|entry| entry.slot != *slot);
        let slot = (1..=MOST_TEMPLATES).find(is_free).expect("the table is not full");
        self.entries.push(TemplateEntry { key, number, slot, memory, process });
        self.added += 1;
        (slot, evicted)
    }
}

/// Returns the record and the process that were stored under a key. The process lasts until the next [`store`].
pub(crate) fn find(key: u64) -> Option<(Vec<u8>, Option<FrozenProcess>)> {
    let mut table = TemplateTable::load();
    let entry = table.touch(key)?;
    table.save();
    Some((read_slot(entry.slot)?, entry.process))
}

/// Stores a record, and freezes the process of a space that has allocated `memory` bytes.
pub(crate) fn store(
    key: u64,
    number: u64,
    record: &[u8],
    space: Option<&mut ExecutableSpace>,
    memory: usize,
) -> Option<FrozenProcess> {
    let mut table = TemplateTable::load();
    let process =
        space.and_then(|space| space.memory.process.take()).map(|process| process.freeze(table.added));
    let (slot, evicted) = table.add(key, number, memory + record.len(), process);
    evicted.into_iter().filter_map(|entry| entry.process).for_each(FrozenProcess::dismiss);
    write_slot(slot, record);
    table.save();
    process
}

/// What the platform knows of a process with one thread, which is in a call, and without breakpoints.
#[derive(Serialize, Deserialize)]
pub(crate) struct SavedSpace {
    registers: [usize; GENERAL_REGISTERS],
    tls: usize,
    vectors: Vec<u8>,
    shortcuts: CallShortcuts,
}

impl ExecutableSpace {
    pub(crate) fn save(&mut self, thread: usize) -> SavedSpace {
        let shortcuts = self.shortcuts.clone();
        let context = self.context(thread);
        SavedSpace {
            registers: context.registers,
            tls: context.tls,
            vectors: context.vectors().into(),
            shortcuts,
        }
    }

    /// Gives a space without a process a fork of a template, in which `thread` continues.
    pub(crate) fn restore(
        &mut self,
        thread: usize,
        inode: usize,
        saved: SavedSpace,
        template: FrozenProcess,
    ) {
        self.inode = inode;
        self.shortcuts = saved.shortcuts;
        self.memory.process = Some(template.fork());
        self.memory.area = Some(MappingArea::inherited());
        let context = self.context(thread);
        context.registers = saved.registers;
        context.tls = saved.tls;
        context.set_vectors(saved.vectors.try_into().expect("they were saved with this length"));
        context.is_in_call = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn evicted_by(table: &mut TemplateTable, key: u64, memory: usize) -> Vec<u64> {
        table.add(key, 1, memory, None).1.iter().map(|entry| entry.key).collect()
    }

    #[test]
    fn old_templates_and_those_of_late_restarts_make_room() {
        let mut table = TemplateTable::default();
        for key in 0..3 {
            assert!(evicted_by(&mut table, key, MOST_MEMORY / 3).is_empty());
        }
        table.touch(0);
        assert_eq!(evicted_by(&mut table, 3, MOST_MEMORY / 3), [1]);
        assert_eq!(evicted_by(&mut table, 4, MOST_MEMORY), [2, 0, 3]);
        for key in 1..MOST_TEMPLATES as u64 {
            assert!(evicted_by(&mut table, 4 + key, 0).is_empty());
        }
        assert_eq!(evicted_by(&mut table, 1_000, 0), [4]);
        table.add(1_001, 16, 0, None);
        assert_eq!(evicted_by(&mut table, 1_002, 0), [1_001]);
    }
}
