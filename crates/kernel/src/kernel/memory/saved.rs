//! The mappings of a [template](crate::kernel::starts), as plain data from which another kernel restores them.

use super::{MappedRegion, MappingTable};
use crate::kernel::CallStop::Errno;
use crate::kernel::{CallResult, Kernel};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::rc::Rc;

#[derive(Serialize, Deserialize)]
pub(in crate::kernel) struct SavedMappings {
    /// The paths of the mapped files.
    pub(in crate::kernel) files: Vec<String>,
    regions: Vec<SavedRegion>,
    heap: Range<usize>,
    auxiliary_vector: Range<usize>,
    loader: Range<usize>,
}

#[derive(Serialize, Deserialize)]
struct SavedRegion {
    range: Range<usize>,
    protection: i32,
    /// The position of its file in the list.
    file: Option<usize>,
    offset: u64,
    /// The flags of [`MappedRegion`], in their order.
    flags: [bool; 5],
}

impl Kernel {
    /// Returns `None` if the process maps what can change: shared memory, or a file that is not the machine's.
    pub(in crate::kernel) fn save_mappings(&self) -> Option<SavedMappings> {
        let table = &self.caller.process.mappings;
        let (mut inodes, mut regions) = (Vec::new(), Vec::new());
        for own in table.regions() {
            if own.pages().is_some_and(|pages| pages.machine_path().is_none()) {
                return None;
            }
            let inode = own.source.as_ref().map(|source| source.inode);
            inodes.extend(inode.filter(|inode| !inodes.contains(inode)));
            regions.push(SavedRegion {
                range: own.range.clone(),
                protection: own.protection,
                file: inodes.iter().position(|listed| Some(*listed) == inode),
                offset: own.offset,
                flags: [own.is_shared, own.is_locked, own.is_stack, own.is_populated, own.is_wiped_on_fork],
            });
        }
        Some(SavedMappings {
            files: inodes.into_iter().map(|inode| self.files.path_of(inode)).collect(),
            regions,
            heap: table.heap.clone(),
            auxiliary_vector: table.auxiliary_vector.clone(),
            loader: table.loader.clone(),
        })
    }

    /// Fills the empty table of a process whose real memory has these mappings already.
    pub(in crate::kernel) fn restore_mappings(&mut self, saved: SavedMappings) -> CallResult<()> {
        let mut sources = Vec::new();
        for path in &saved.files {
            let inode = self.with_files(|call| call.inode_at(path)).ok_or(Errno(libc::ENOENT))?;
            sources.push(Rc::new(self.open_executable(inode)?));
        }
        let mut table = MappingTable::default();
        for SavedRegion { range, protection, file, offset, flags } in saved.regions {
            let [is_shared, is_locked, is_stack, is_populated, is_wiped_on_fork] = flags;
            let source = file.map(|position| sources[position].clone());
            let region = MappedRegion {
                is_shared,
                is_locked,
                is_stack,
                is_populated,
                is_wiped_on_fork,
                source,
                offset,
                ..MappedRegion::anonymous(range, protection)
            };
            if let Some(code) = self.caller.code_of(&region) {
                self.with_files(|call| call.note_executed(&code));
            }
            table.map(region);
        }
        table.heap = saved.heap;
        table.auxiliary_vector = saved.auxiliary_vector;
        table.loader = saved.loader;
        self.caller.process.mappings = table;
        Ok(())
    }
}
