//! The files that a node reads for a backup, and the one into which it spills.

use crate::serve::{fixed, shapes};
use crate::stack::backup::wire::DirectoryFiles;
use crate::stack::backup::{BackupStorage, ChunkSpill, DeviceChunk};
use seedfast_node::directory::private_file;
use seedfast_node::file_writer::FileWriter;
use seedfast_node::incarnation;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// The name of the spill. It is removed at once, so that the space returns even after a kill.
const SPILL: &str = "backup-spill";

pub(in crate::serve) struct DirectoryStorage {
    pub(in crate::serve) data: PathBuf,
    /// The text of the identity, with the addresses and the size with which the node runs.
    pub(in crate::serve) identity: String,
    pub(in crate::serve) files: FileWriter,
}

pub(in crate::serve) struct FileSpill {
    /// A thread of its own, because the node's record must not wait behind these writes.
    thread: FileWriter,
    stack: Arc<Mutex<SpilledChunks>>,
}

#[derive(Default)]
struct SpilledChunks {
    path: PathBuf,
    file: Option<File>,
    /// The offset of each chunk in the journal, and its length.
    chunks: Vec<(u64, usize)>,
    length: u64,
}

fn read_if_present(path: &Path) -> io::Result<String> {
    match fs::read_to_string(path) {
        Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        text => text,
    }
}

impl BackupStorage for DirectoryStorage {
    type Spill = FileSpill;

    async fn read_files(&self) -> Result<DirectoryFiles, String> {
        let data = self.data.clone();
        let identity = self.identity.clone();
        let read = self.files.run(move || {
            io::Result::Ok(DirectoryFiles {
                identity,
                types: read_if_present(&data.join(shapes::FILE))?,
                settings: read_if_present(&data.join(fixed::FILE))?,
                incarnation: incarnation::last(&data)?.unwrap_or(1),
            })
        });
        read.await.map_err(|why| format!("its data directory cannot be read ({why}): check its disk"))
    }

    fn spill(&self) -> FileSpill {
        let stack = SpilledChunks { path: self.data.join(SPILL), ..SpilledChunks::default() };
        FileSpill { thread: FileWriter::start(), stack: Arc::new(stack.into()) }
    }
}

impl SpilledChunks {
    fn file(&mut self) -> io::Result<&File> {
        let file = match self.file.take() {
            Some(file) => file,
            None => {
                let file = private_file().read(true).create(true).truncate(true).open(&self.path)?;
                fs::remove_file(&self.path)?;
                file
            }
        };
        Ok(self.file.insert(file))
    }

    fn push(&mut self, chunk: &DeviceChunk) -> io::Result<()> {
        let end = self.length;
        self.file()?.write_all_at(&chunk.bytes, end)?;
        self.chunks.push((chunk.at, chunk.bytes.len()));
        self.length += chunk.bytes.len() as u64;
        Ok(())
    }

    fn pop(&mut self) -> io::Result<DeviceChunk> {
        let (at, length) = self.chunks.pop().ok_or_else(|| io::Error::other("a write has failed"))?;
        self.length -= length as u64;
        let offset = self.length;
        let mut bytes = vec![0; length];
        self.file()?.read_exact_at(&mut bytes, offset)?;
        Ok(DeviceChunk { at, bytes })
    }
}

impl FileSpill {
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut SpilledChunks) -> io::Result<T> + Send + 'static,
    ) -> Result<T, String> {
        let stack = self.stack.clone();
        self.thread.run(move || work(&mut stack.lock().expect("no holder panics"))).await.map_err(|why| {
            format!(
                "it cannot keep what it overwrites meanwhile ({why}): free space beside its data directory"
            )
        })
    }
}

impl ChunkSpill for FileSpill {
    async fn push(&self, chunks: Vec<DeviceChunk>) -> Result<(), String> {
        self.run(move |stack| chunks.iter().try_for_each(|chunk| stack.push(chunk))).await
    }

    async fn pop(&self) -> Result<DeviceChunk, String> {
        self.run(SpilledChunks::pop).await
    }
}

impl Drop for FileSpill {
    /// Closing the file frees its blocks, which must not block the node's thread.
    fn drop(&mut self) {
        let stack = std::mem::take(&mut self.stack);
        drop(self.thread.run(move || drop(stack)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spilled_chunks_return_as_they_were_and_leave_no_file() {
        let data = tempfile::tempdir().unwrap();
        let mut stack = SpilledChunks { path: data.path().join(SPILL), ..SpilledChunks::default() };
        let chunk = |at: u64| DeviceChunk { at, bytes: vec![at as u8; at as usize] };
        [3, 0, 5].into_iter().for_each(|at| stack.push(&chunk(at)).unwrap());
        assert_eq!(stack.pop().unwrap(), chunk(5));
        stack.push(&chunk(2)).unwrap();
        assert_eq!([(); 3].map(|()| stack.pop().unwrap()), [2, 0, 3].map(chunk));
        assert_eq!(fs::read_dir(data.path()).unwrap().count(), 0);
    }
}
