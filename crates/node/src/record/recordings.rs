//! The directory of recordings: which files belong to this replica, and how much space they may take.

use crate::directory::{self, private_directory, private_file};
use crate::exit_error::ExitError;
use seedfast_boundary::NodeId;
use seedfast_runtime_real::device::open_uncached;
use std::collections::VecDeque;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The recordings of one replica. The order of their names is the order of their age: `n1-000007.rec`.
pub(super) struct RecordingDirectory {
    directory: PathBuf,
    prefix: String,
    limit: u64,
    /// The recordings of previous runs, oldest first, with their sizes in bytes.
    former: VecDeque<(PathBuf, u64)>,
    next: u64,
}

impl RecordingDirectory {
    /// Opens `directory`, creates it if it does not exist, and lists the recordings in it.
    ///
    /// # Errors
    /// The directory cannot be created or read.
    pub(super) fn open(directory: &Path, node: NodeId, limit: u64) -> Result<RecordingDirectory, ExitError> {
        let error = |why: io::Error| {
            let at = directory.display();
            ExitError::of_io(
                &why,
                format!("recordings cannot be kept in {at}: {why}; name another directory with --record"),
            )
        };
        directory::create(directory, &private_directory()).map_err(error)?;
        let prefix = format!("n{}-", node.0);
        let mut found = Vec::new();
        for entry in fs::read_dir(directory).map_err(error)? {
            let entry = entry.map_err(error)?;
            let name = entry.file_name();
            let number = name.to_str().and_then(|name| name.strip_prefix(&prefix)?.strip_suffix(".rec"));
            if let Some(number) = number.and_then(|number| number.parse::<u64>().ok()) {
                found.push((number, entry.path(), entry.metadata().map_err(error)?.len()));
            }
        }
        found.sort();
        let next = found.last().map_or(1, |(number, ..)| number + 1);
        let former = found.into_iter().map(|(_, path, length)| (path, length)).collect();
        Ok(RecordingDirectory { directory: directory.into(), prefix, limit, former, next })
    }

    /// Creates the file of the next recording. The second handle bypasses the page cache, if the file system supports
    /// that.
    ///
    /// # Errors
    /// The file cannot be created.
    pub(super) fn create(&self) -> Result<(PathBuf, File, Option<File>), ExitError> {
        let path = self.directory.join(format!("{}{:06}.rec", self.prefix, self.next));
        let made = private_file().create_new(true).open(&path);
        let file = made.map_err(|why| {
            let at = path.display();
            ExitError::of_io(
                &why,
                format!("the recording {at} cannot be created: {why}; name another directory with --record"),
            )
        })?;
        let direct = open_uncached(&path);
        Ok((path, file, direct))
    }

    /// Checks that files can be created here: creates one and removes it.
    ///
    /// # Errors
    /// No file can be created.
    pub(super) fn check_writable(&self) -> Result<(), ExitError> {
        let (path, ..) = self.create()?;
        let _ = fs::remove_file(path);
        Ok(())
    }

    /// Returns the number in the name of the next recording.
    pub(super) fn next_number(&self) -> u64 {
        self.next
    }

    /// Returns the maximum total size of all recordings in bytes.
    pub(super) fn limit(&self) -> u64 {
        self.limit
    }

    /// Removes the oldest recordings until there is space for a current recording of `present` bytes.
    ///
    /// # Errors
    /// A recording cannot be removed.
    pub(super) fn make_room(&mut self, present: u64) -> io::Result<()> {
        let mut total = present + self.former.iter().map(|(_, length)| length).sum::<u64>();
        while total > self.limit {
            let Some((path, length)) = self.former.pop_front() else { return Ok(()) };
            match fs::remove_file(&path) {
                Err(why) if why.kind() != io::ErrorKind::NotFound => return Err(why),
                _ => total -= length,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_recordings_are_removed_first_and_no_more_than_necessary() {
        let temporary = tempfile::tempdir().expect("a temporary directory");
        let directory = temporary.path().to_owned();
        let put = |name: &str| fs::write(directory.join(name), [0; 100]).unwrap();
        let names = ["n1-000009.rec", "n1-000010.rec", "n1-000008.rec", "n2-000001.rec", "notes", "n1-x.rec"];
        names.into_iter().for_each(put);
        let mut recordings = RecordingDirectory::open(&directory, NodeId(1), 350).unwrap();
        let (path, ..) = recordings.create().unwrap();
        assert!(path.ends_with("n1-000011.rec"), "{}", path.display());
        let left = || {
            let names = fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().file_name());
            let mut names: Vec<String> = names.map(|name| name.into_string().unwrap()).collect();
            names.sort();
            names.join(" ")
        };
        recordings.make_room(50).unwrap();
        assert_eq!(
            left(),
            "n1-000008.rec n1-000009.rec n1-000010.rec n1-000011.rec n1-x.rec n2-000001.rec notes"
        );
        recordings.make_room(51).unwrap();
        assert_eq!(left(), "n1-000009.rec n1-000010.rec n1-000011.rec n1-x.rec n2-000001.rec notes");
        recordings.make_room(400).unwrap();
        assert_eq!(left(), "n1-000011.rec n1-x.rec n2-000001.rec notes");
    }
}
