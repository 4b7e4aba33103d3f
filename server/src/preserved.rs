//! The folder `preserved` of a data directory. Its files raise alarms until an operator deletes them (I54).
//!
//! | file | contents |
//! |---|---|
//! | `N-groupG.backup` | a backup from before a repair of group `G`, or from when its logs were found to differ |
//! | `logs-differ-groupG` | none |
//!
//! A backup holds the snapshots and logs of all groups, but nothing that existed only in memory. Writing one takes up to
//! twice its size in memory.

use crate::directory::{private_directory, private_file};
use crate::identity::journal;
use crate::offline::back_up_live;
use seedfast_core::GroupId;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// A group with this many backups gets more only while all of them are smaller than the journal. That bounds the space, and
/// the repairs of a cause that lasts.
const MANY_BACKUPS: usize = 8;
/// The name of a backup while it is written.
const UNFINISHED: &str = "unfinished";

/// The preserved files of one data directory.
#[derive(Clone)]
pub(crate) struct PreservedFiles {
    data: PathBuf,
    folder: PathBuf,
}

impl PreservedFiles {
    pub(crate) fn of(data: &Path) -> Self {
        PreservedFiles { data: data.to_owned(), folder: data.join("preserved") }
    }

    /// Returns the number, the group and the path of each backup, oldest first.
    fn backups(&self) -> Vec<(u32, u32, PathBuf)> {
        let parse = |path: PathBuf| {
            let (number, group) =
                path.file_name()?.to_str()?.strip_suffix(".backup")?.split_once("-group")?;
            Some((number.parse().ok()?, group.parse().ok()?, path))
        };
        let entries = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        let mut backups: Vec<_> = entries.filter_map(|entry| parse(entry.path())).collect();
        backups.sort();
        backups
    }

    /// Returns the backups that were made for `group`.
    pub(crate) fn of_group(&self, group: GroupId) -> Vec<PathBuf> {
        self.backups().into_iter().filter(|(_, owner, _)| *owner == group.0).map(|(.., path)| path).collect()
    }

    /// Returns the backup with this number, or the oldest one.
    pub(crate) fn find(&self, wanted: Option<u32>) -> Result<PathBuf, String> {
        let found =
            self.backups().into_iter().find(|(number, ..)| wanted.is_none_or(|wanted| wanted == *number));
        found.map(|(.., path)| path).ok_or_else(|| {
            format!(
                "{} has no such state: name the number of a file there, or leave --preserved out",
                self.folder.display()
            )
        })
    }

    /// Returns the path of the file which records that the logs of `group` have differed.
    pub(crate) fn conflict_marker(&self, group: GroupId) -> PathBuf {
        self.folder.join(format!("logs-differ-group{}", group.0))
    }

    /// Creates that file durably.
    pub(crate) fn mark_conflict(&self, group: GroupId) -> io::Result<()> {
        private_directory().recursive(true).create(&self.folder)?;
        private_file().create(true).open(self.conflict_marker(group))?.sync_all()?;
        self.sync()
    }

    /// Adds a durable backup of the journal, and returns its path. This blocks for as long as it takes to copy the state.
    ///
    /// # Errors
    /// Why there is none, as a sentence.
    pub(crate) fn add(&self, group: GroupId, version: u8) -> Result<PathBuf, String> {
        static WRITING: Mutex<()> = Mutex::new(());
        let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
        let failed =
            |why: String| format!("the state cannot be preserved in {} ({why})", self.folder.display());
        let length = |path: &PathBuf| fs::metadata(path).map_or(0, |file| file.len());
        let own = self.of_group(group);
        if own.len() >= MANY_BACKUPS && own.iter().map(length).sum::<u64>() >= length(&journal(&self.data)) {
            return Err(failed(format!("its {} states are as large as the journal", own.len())));
        }
        let number = self.backups().last().map_or(1, |(last, ..)| u64::from(*last) + 1);
        let number = u32::try_from(number).map_err(|_| failed("no higher number is left".into()))?;
        let unfinished = self.folder.join(UNFINISHED);
        let path = self.folder.join(format!("{number}-group{}.backup", group.0));
        private_directory().recursive(true).create(&self.folder).map_err(|why| failed(why.to_string()))?;
        // A crash may have left it. If it cannot be removed, the next step fails.
        let _ = fs::remove_file(&unfinished);
        back_up_live(&self.data, version, &unfinished).map_err(failed)?;
        fs::rename(&unfinished, &path).and_then(|()| self.sync()).map_err(|why| failed(why.to_string()))?;
        Ok(path)
    }

    fn sync(&self) -> io::Result<()> {
        File::open(&self.folder)?.sync_all()?;
        File::open(&self.data)?.sync_all()
    }
}

/// What the alarms of one group report about its repairs.
#[derive(Default)]
pub(crate) struct RepairReport {
    pub(crate) backups: Vec<PathBuf>,
    /// The marker, if the logs have differed.
    pub(crate) conflict: Option<PathBuf>,
    /// Why the last attempt to preserve the state has failed, if it has.
    pub(crate) failure: Option<String>,
    /// Why the quarantined replica is not repaired automatically.
    pub(crate) obstacle: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backups_are_found_by_their_names_and_none_makes_way_for_another() {
        let data = tempfile::tempdir().expect("a temporary directory");
        let files = PreservedFiles::of(data.path());
        assert!(files.find(None).is_err());
        files.mark_conflict(GroupId(2)).expect("it is writable");
        assert!(data.path().join("preserved/logs-differ-group2").exists());
        let path = |number: u32| data.path().join(format!("preserved/{number}-group2.backup"));
        (5..13).for_each(|number| fs::write(path(number), "").expect("it is writable"));
        assert_eq!((files.find(None), files.find(Some(10))), (Ok(path(5)), Ok(path(10))));
        assert!(files.add(GroupId(2), 4).is_err_and(|why| why.contains("8 states")));
        assert_eq!([1, 2].map(|group| files.of_group(GroupId(group)).len()), [0, 8]);
    }
}
