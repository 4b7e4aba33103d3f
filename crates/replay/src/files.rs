//! Recordings as files.

use seedfast_campaign::user_error::UserError;
use seedfast_runtime::recording::{MAGIC, RecordingSource, TurnReader, Unreadable};
use seedfast_sim::sorting::SharedSort;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// File name extension of recordings.
const EXTENSION: &str = "rec";

/// A file that is read sequentially.
pub struct FileSource(pub File);

impl RecordingSource for FileSource {
    type Error = io::Error;

    fn read(&mut self, into: &mut Vec<u8>, count: usize) -> io::Result<()> {
        (&mut self.0).take(count as u64).read_to_end(into).map(|_| ())
    }
}

/// Returns the recordings at `path`: the file itself, or all in the directory in the order of their names. `None` if it
/// is something else. `server` is the program that writes them.
///
/// # Errors
/// The path cannot be accessed, or is a directory without a recording.
pub fn find(path: &Path, server: &str) -> Result<Option<Vec<PathBuf>>, UserError> {
    let problem = |why: io::Error| UserError::new(format!("{} cannot be read: {why}", path.display()));
    let Ok(found) = fs::metadata(path) else { return Ok(None) };
    if !found.is_dir() {
        let mut magic = Vec::new();
        File::open(path)
            .map(FileSource)
            .and_then(|mut file| file.read(&mut magic, MAGIC.len()))
            .map_err(problem)?;
        // The version is not compared here, so that opening a recording of another version fails with an error about
        // the version.
        return Ok(magic.starts_with(&MAGIC[..7]).then(|| vec![path.to_path_buf()]));
    }
    let mut paths = Vec::new();
    for entry in fs::read_dir(path).map_err(problem)? {
        let path = entry.map_err(problem)?.path();
        if path.extension().is_some_and(|extension| extension == EXTENSION) {
            paths.push(path);
        }
    }
    paths.shared_sort();
    if paths.is_empty() {
        return Err(UserError::new(format!(
            "{} is a directory without a recording (`.{EXTENSION}`): name one that `{server} serve --record` \
             wrote, or a bundle's file",
            path.display()
        )));
    }
    Ok(Some(paths))
}

/// Whether a path leads to a file that is a recording.
pub(crate) fn is_recording(path: &Path) -> bool {
    let has_extension = path.extension().is_some_and(|extension| extension == EXTENSION);
    path.is_file() && (has_extension || matches!(find(path, ""), Ok(Some(_))))
}

/// Opens a recording.
///
/// # Errors
/// The file cannot be opened, or does not begin like a recording.
pub(crate) fn open(path: &Path) -> Result<TurnReader<FileSource>, Unreadable<io::Error>> {
    TurnReader::open(FileSource(File::open(path).map_err(Unreadable::Source)?))
}
