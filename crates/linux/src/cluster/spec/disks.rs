//! The sizes of the disks of a cluster, and the files that they start with.

use crate::cluster::plan::damage::has_damage;
use crate::cluster::{Cluster, ProgramSpec};
use crate::kernel::settings::DiskSetup;
use crate::platform::{FileContents, FileOrigin, PAGE};
use seedfast_sim::{Plan, PlanKey};
use std::collections::BTreeMap;
use std::sync::Arc;

const SMALLEST_DISK: u64 = 64 << 10;

/// The settings of a cluster that concern space, in bytes.
pub(crate) struct DiskSettings {
    size: u64,
    sizes_by_program: BTreeMap<&'static str, u64>,
    max_file_data: u64,
}

impl Default for DiskSettings {
    fn default() -> Self {
        DiskSettings { size: 128 << 30, sizes_by_program: BTreeMap::new(), max_file_data: 2 << 30 }
    }
}

impl DiskSettings {
    fn size_of(&self, program: &ProgramSpec) -> u64 {
        self.sizes_by_program.get(program.name).copied().unwrap_or(self.size)
    }

    pub(crate) fn setup(&self, program: &ProgramSpec, plan: &Plan) -> DiskSetup {
        DiskSetup {
            size: self.size_of(program),
            shared_size: self.size,
            max_file_data: self.max_file_data,
            may_be_damaged: has_damage(&plan.schedule) || plan.has(&PlanKey::BootBeforeDamage),
        }
    }
}

impl Cluster {
    /// Sets the size of every node's disk; 128 GiB by default. `statvfs` reports it, and a write beyond it fails with
    /// `ENOSPC`. Only what is written takes memory, up to [`max_file_data`](Self::max_file_data).
    pub fn disk_size(mut self, bytes: u64) -> Self {
        self.disks.size = bytes;
        self.changed()
    }

    /// Replaces the [`disk_size`](Self::disk_size) for the program that was added last.
    ///
    /// # Panics
    /// If no program was added yet.
    #[track_caller]
    pub fn program_disk_size(mut self, bytes: u64) -> Self {
        let name = self.last().name;
        self.disks.sizes_by_program.insert(name, bytes);
        self.changed()
    }

    /// Fails a run in which the files of a node hold more data than this, or in which a node writes eight times as much in
    /// all; 2 GiB by default. The data takes the memory of the real machine. Holes and preallocated space do not count.
    pub fn max_file_data(mut self, bytes: u64) -> Self {
        self.disks.max_file_data = bytes;
        self.changed()
    }

    /// Checks that the disk of each program has room for its files.
    pub(crate) fn check_disks(&self) -> Result<(), String> {
        for program in &self.programs {
            let lengths =
                program.files.iter().map(|(_, contents)| contents.len().next_multiple_of(PAGE) as u64);
            let needed = lengths.sum::<u64>().max(SMALLEST_DISK);
            if self.disks.size_of(program) < needed {
                return Err(format!(
                    "the disk of `{}` is too small: raise `disk_size` to at least {}KiB",
                    program.name,
                    needed >> 10
                ));
            }
        }
        Ok(())
    }

    /// Gives files to the program that was added last. It shares the contents that an earlier program has already.
    pub(crate) fn add_files(&mut self, files: Vec<(String, Vec<u8>, Option<FileOrigin>)>) {
        let mut earlier: BTreeMap<&str, Vec<&Arc<FileContents>>> =
            files.iter().map(|(path, ..)| (path.as_str(), Vec::new())).collect();
        for (path, contents) in self.programs.iter().rev().skip(1).flat_map(|program| &program.files) {
            if let Some(same_path) = earlier.get_mut(path.as_str()) {
                same_path.push(contents);
            }
        }
        let find_shared = |(path, bytes, origin): &(String, Vec<u8>, Option<FileOrigin>)| {
            let source = origin.as_ref().map(|origin| &origin.path);
            let is_equal = |contents: &FileContents| {
                contents.origin.as_ref().map(|own| &own.path) == source && contents[..] == *bytes
            };
            earlier[path.as_str()].iter().copied().find(|contents| is_equal(contents)).cloned()
        };
        let shared: Vec<_> = files.iter().map(find_shared).collect();
        for ((path, bytes, origin), shared) in files.into_iter().zip(shared) {
            let contents = match shared {
                Some(contents) => {
                    FileContents::discard(bytes);
                    contents
                }
                None => Arc::new(FileContents::for_jobs(bytes).with_origin(origin)),
            };
            self.last().files.push((path, contents));
        }
    }
}
