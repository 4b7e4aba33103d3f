//! The log: in memory for readers, and in a file to which a thread appends every change, in order.

use crate::{Register, Stored, or_exit, read_file, replace_file};
use openraft::storage::{LogFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::{Entry, LogId, Vote};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, mpsc};
use tokio::sync::watch;

#[derive(Serialize, Deserialize)]
enum LogChange {
    Vote(Vote<u64>),
    Committed(Option<LogId<u64>>),
    Append(Entry<Register>),
    Truncate(LogId<u64>),
    Purge(LogId<u64>),
}

enum WriterTask {
    Write(String),
    /// Makes everything before it durable, and then reports that.
    Sync(Box<dyn FnOnce() + Send>),
}

#[derive(Default)]
struct LogContents {
    vote: Option<Vote<u64>>,
    committed: Option<LogId<u64>>,
    purged: Option<LogId<u64>>,
    entries: BTreeMap<u64, Entry<Register>>,
}

impl LogContents {
    fn apply(&mut self, change: LogChange) {
        match change {
            LogChange::Vote(vote) => self.vote = Some(vote),
            LogChange::Committed(committed) => self.committed = committed,
            LogChange::Append(entry) => drop(self.entries.insert(entry.log_id.index, entry)),
            LogChange::Truncate(first) => drop(self.entries.split_off(&first.index)),
            LogChange::Purge(last) => {
                (self.entries, self.purged) = (self.entries.split_off(&(last.index + 1)), Some(last))
            }
        }
    }
}

#[derive(Clone)]
pub(crate) struct FileLog {
    contents: Arc<Mutex<LogContents>>,
    writer: mpsc::Sender<WriterTask>,
    saves_committed: bool,
    /// The last entry in the durable snapshot, if a purge has to wait for it.
    snapshot: Option<watch::Receiver<Option<LogId<u64>>>>,
}

fn write(mut file: File, tasks: mpsc::Receiver<WriterTask>) {
    for task in tasks {
        match task {
            WriterTask::Write(line) => or_exit(file.write_all(line.as_bytes())),
            WriterTask::Sync(report) => {
                // If `report` were dropped before the exit, the task that waits for it would panic.
                or_exit(file.sync_data());
                report();
            }
        }
    }
}

impl FileLog {
    /// Recovers the log in the current directory. `saves_committed` is whether the optional commit index is kept.
    pub(crate) fn open(
        saves_committed: bool,
        snapshot: Option<watch::Receiver<Option<LogId<u64>>>>,
    ) -> io::Result<Self> {
        let (bytes, mut contents, mut valid) = (read_file("log")?, LogContents::default(), 0);
        for line in bytes.split_inclusive(|byte| *byte == b'\n').take_while(|line| line.ends_with(b"\n")) {
            let Ok(change) = serde_json::from_slice(line) else { break };
            contents.apply(change);
            valid += line.len();
        }
        // The valid part is written again, because after a failed sync it may be only in the page cache.
        let (file, (writer, tasks)) = (replace_file("log", &bytes[..valid])?, mpsc::channel());
        std::thread::spawn(|| write(file, tasks));
        Ok(FileLog { contents: Arc::new(Mutex::new(contents)), writer, saves_committed, snapshot })
    }

    /// Makes a change visible at once. It is durable after the next sync, and no later change is durable before it.
    fn change(&self, change: LogChange) {
        let line = serde_json::to_string(&change).unwrap() + "\n";
        self.writer.send(WriterTask::Write(line)).unwrap();
        self.contents.lock().unwrap().apply(change);
    }

    #[expect(clippy::result_large_err, reason = "the storage traits of openraft require this error")]
    async fn change_durably(&self, change: LogChange) -> Stored {
        let (report, synced) = tokio::sync::oneshot::channel();
        self.change(change);
        self.writer.send(WriterTask::Sync(Box::new(|| _ = report.send(())))).unwrap();
        synced.await.unwrap();
        Ok(())
    }
}

impl RaftLogReader<Register> for FileLog {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry<Register>>> {
        Ok(self.contents.lock().unwrap().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }
}

impl RaftLogStorage<Register> for FileLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Stored<LogState<Register>> {
        let contents = self.contents.lock().unwrap();
        let last = contents.entries.last_key_value().map(|(_, entry)| entry.log_id);
        Ok(LogState { last_purged_log_id: contents.purged, last_log_id: last.or(contents.purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Stored {
        self.change_durably(LogChange::Vote(*vote)).await
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote<u64>>> {
        Ok(self.contents.lock().unwrap().vote)
    }

    async fn save_committed(&mut self, committed: Option<LogId<u64>>) -> Stored {
        if self.saves_committed { self.change_durably(LogChange::Committed(committed)).await } else { Ok(()) }
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId<u64>>> {
        Ok(self.contents.lock().unwrap().committed)
    }

    /// Each entry is a write of its own, so that a crash can leave any prefix of them.
    async fn append<I: IntoIterator<Item = Entry<Register>> + Send>(
        &mut self,
        entries: I,
        flushed: LogFlushed<Register>,
    ) -> Stored {
        entries.into_iter().for_each(|entry| self.change(LogChange::Append(entry)));
        self.writer.send(WriterTask::Sync(Box::new(|| flushed.log_io_completed(Ok(()))))).unwrap();
        Ok(())
    }

    async fn truncate(&mut self, first: LogId<u64>) -> Stored {
        self.change_durably(LogChange::Truncate(first)).await
    }

    async fn purge(&mut self, last: LogId<u64>) -> Stored {
        if let Some(snapshot) = &mut self.snapshot {
            snapshot.wait_for(|saved| *saved >= Some(last)).await.unwrap();
        }
        self.change_durably(LogChange::Purge(last)).await
    }
}
