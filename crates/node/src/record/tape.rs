//! Writes one recording to its file, in a separate thread.

use super::pages::{self, PAGE, Pages};
use super::recordings::RecordingDirectory;
use crate::exit_error::ExitError;
use seedfast_runtime::recording::{MAGIC, RecordingEnd, Sink, seal};
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::Builder;
use std::time::{Duration, Instant};
use tracing::{info, warn};

/// The maximum number of bytes that wait for the thread before the recording ends. It bounds the memory that a slow
/// disk can cost.
const MOST_WAITING: u64 = 64 << 20;
/// The minimum number of bytes that a waiting block counts. Each has a buffer of its own, however short it is.
const MIN_COUNTED: u64 = 32 << 10;
/// The maximum time for which the end of the program waits until all blocks are written. A network disk may hang.
const PATIENCE: Duration = Duration::from_secs(5);
/// Space for the block that contains the reason for the end of a recording, and for the rest of its page.
const LAST: u64 = 64 + PAGE as u64;
/// Capacity of a block beyond the length of the previous one: for the bytes in front of it, and for the rest of its
/// last page.
const AROUND: usize = 3 * PAGE;

#[derive(Default)]
struct WriterStatus {
    /// The number of bytes that were sent to the thread and are not written yet.
    waiting: AtomicU64,
    failed: AtomicBool,
}

/// The driver's side of a recording. It sends blocks to the thread, and waits for it only during recovery.
pub struct Tape {
    /// The number in the name of the file, which counts the recordings of the node.
    pub number: u64,
    path: PathBuf,
    limit: u64,
    /// The length of the recording in bytes, including blocks that are not written yet.
    length: u64,
    /// Whether the file is written in whole pages.
    paged: bool,
    /// The number of bytes in front of the next block.
    front: usize,
    shared: Arc<WriterStatus>,
    /// The channel to the thread, or `None` once all blocks were sent.
    blocks: Option<Sender<QueuedBlock>>,
    /// Written blocks, whose memory is used again. The thread closes this channel when it ends.
    spare: Receiver<Vec<u8>>,
    /// The maximum time for which a drop waits for the thread.
    patience: Duration,
    /// Whether the replica still reads its journal. A disk may read much faster than it writes, and no client waits
    /// for the replica yet, so recovery is slowed down to the pace of the thread.
    pub(super) is_recovering: Arc<AtomicBool>,
}

impl Tape {
    /// Begins a recording on `recordings`.
    ///
    /// # Errors
    /// The file cannot be created, or the thread cannot be started.
    pub(super) fn begin(recordings: RecordingDirectory) -> Result<Tape, ExitError> {
        let (path, file, direct) = recordings.create()?;
        Tape::into(path, file, direct, recordings)
    }

    fn into(
        path: PathBuf,
        file: File,
        direct: Option<File>,
        recordings: RecordingDirectory,
    ) -> Result<Tape, ExitError> {
        let (limit, number) = (recordings.limit(), recordings.next_number());
        let shared = Arc::new(WriterStatus::default());
        let (blocks, written) = channel();
        let (give_back, spare) = channel();
        let (paged, file) = (direct.is_some(), Pages::new(file, direct));
        let writer = WriterThread { file, recordings, number: 0, shared: shared.clone(), give_back };
        let name = path.display().to_string();
        let thread = Builder::new().name("recorder".into()).spawn(move || writer.run(&written, &name));
        thread.map_err(|why| {
            ExitError::transient(format!(
                "the thread that writes recordings cannot be started: {why}; omit --record"
            ))
        })?;
        info!(file = %path.display(), "recording all inputs of this replica");
        let (length, front, blocks) = (MAGIC.len() as u64, 0, Some(blocks));
        Ok(Tape {
            number,
            path,
            limit,
            length,
            paged,
            front,
            shared,
            blocks,
            spare,
            patience: PATIENCE,
            is_recovering: Arc::default(),
        })
    }

    fn hand_over(&mut self, bytes: Vec<u8>) {
        let block = QueuedBlock { bytes, front: self.front };
        let bytes = block.length();
        self.length += bytes;
        self.shared.waiting.fetch_add(bytes.max(MIN_COUNTED), Ordering::Relaxed);
        if let Some(blocks) = &self.blocks {
            // If the thread has stopped, it has already logged the reason.
            let _ = blocks.send(block);
        }
    }

    fn refused(&self, bytes: u64) -> Option<RecordingEnd> {
        if self.shared.failed.load(Ordering::Relaxed) {
            return Some(RecordingEnd::Failed);
        }
        if self.length + bytes + LAST > self.limit {
            return Some(RecordingEnd::Full);
        }
        let waiting = self.shared.waiting.load(Ordering::Relaxed);
        (waiting + bytes > MOST_WAITING && waiting > 0).then_some(RecordingEnd::TooSlow)
    }
}

impl Sink for Tape {
    fn front(&self) -> usize {
        self.front
    }

    fn take(&mut self, block: &mut Vec<u8>) -> Result<(), RecordingEnd> {
        let length = (block.len() - self.front) as u64;
        // The thread returns each block that it has written.
        while self.is_recovering.load(Ordering::Relaxed)
            && self.refused(length) == Some(RecordingEnd::TooSlow)
            && self.spare.recv_timeout(self.patience).is_ok()
        {}
        if let Some(end) = self.refused(length) {
            let file = self.path.display();
            warn!(%file, "the recording ends here: {end}");
            return Err(end);
        }
        let spare = self.spare.try_recv();
        let spare = spare.unwrap_or_else(|_| {
            let mut spare = Vec::new();
            // This may be the last block of a process that has run out of memory.
            let _ = spare.try_reserve_exact(block.capacity().max(block.len() + AROUND));
            spare
        });
        self.hand_over(std::mem::replace(block, spare));
        if self.paged {
            self.front = pages::front(block, self.length);
        }
        Ok(())
    }

    fn last(&mut self, block: Vec<u8>) {
        self.hand_over(block);
    }
}

impl Drop for Tape {
    /// Waits for a limited time until all blocks are in the file before the program terminates, also after a panic.
    fn drop(&mut self) {
        self.blocks = None;
        let until = Instant::now() + self.patience;
        let end = loop {
            if let Err(end) = self.spare.recv_timeout(until.saturating_duration_since(Instant::now())) {
                break end;
            }
        };
        if end == RecvTimeoutError::Timeout {
            let file = self.path.display();
            warn!(%file, "the end of the recording is lost, because the disk did not write it in time");
        }
    }
}

/// A block on its way to the thread.
struct QueuedBlock {
    bytes: Vec<u8>,
    /// The offset of the block's first byte in `bytes`.
    front: usize,
}

impl QueuedBlock {
    fn length(&self) -> u64 {
        (self.bytes.len() - self.front) as u64
    }
}

/// The thread's side of a recording.
struct WriterThread {
    file: Pages,
    recordings: RecordingDirectory,
    number: u32,
    shared: Arc<WriterStatus>,
    give_back: Sender<Vec<u8>>,
}

impl WriterThread {
    fn run(mut self, blocks: &Receiver<QueuedBlock>, name: &str) {
        let mut begun = self.write(&mut MAGIC.to_vec(), 0);
        for mut block in blocks {
            let length = block.length();
            let QueuedBlock { bytes, front } = &mut block;
            let front = *front;
            seal(&mut bytes[front..], self.number);
            self.number += 1;
            let written = std::mem::replace(&mut begun, Ok(())).and_then(|()| self.write(bytes, front));
            if let Err(why) = written {
                warn!(file = name, "the recording cannot be written: {why}; it ends here");
                self.shared.failed.store(true, Ordering::Relaxed);
                // The file may contain a part of this block, which readers treat as a torn tail.
                return;
            }
            self.shared.waiting.fetch_sub(length.max(MIN_COUNTED), Ordering::Relaxed);
            let mut spare = block.bytes;
            spare.clear();
            let _ = self.give_back.send(spare);
        }
        // If this fails, zeros remain after the last block, as after a block that was never written.
        let _ = self.file.end();
    }

    fn write(&mut self, bytes: &mut Vec<u8>, front: usize) -> io::Result<()> {
        self.recordings.make_room(self.file.length_with(bytes.len() - front))?;
        self.file.append(bytes, front)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::NodeId;
    use std::io::{PipeReader, Read};
    use std::os::fd::OwnedFd;
    use std::path::Path;

    const BLOCK: usize = 256 << 10;

    /// Returns a tape that writes to `file`.
    fn tape(file: File) -> Tape {
        let recordings = RecordingDirectory::open(&std::env::temp_dir(), NodeId(63), u64::MAX)
            .expect("it can be looked at");
        let mut tape = Tape::into("nowhere".into(), file, None, recordings).expect("a thread can be started");
        // No result depends on the speed of this machine.
        tape.patience = Duration::from_secs(3600);
        tape
    }

    /// Adds blocks until one is refused. Returns the number of accepted blocks and the reason for the refusal.
    fn fill(tape: &mut Tape) -> (usize, RecordingEnd) {
        let mut taken = 0;
        loop {
            let mut block = vec![0; BLOCK];
            match tape.take(&mut block) {
                Ok(()) => taken += 1,
                Err(why) => return (taken, why),
            }
        }
    }

    fn pipe() -> (PipeReader, File) {
        let (reader, writer) = io::pipe().expect("a pipe");
        (reader, File::from(OwnedFd::from(writer)))
    }

    #[test]
    fn a_slow_disk_uses_bounded_memory_and_never_blocks_the_replica() {
        let (mut reader, file) = pipe();
        let mut tape = tape(file);
        let (taken, why) = fill(&mut tape);
        assert_eq!(why, RecordingEnd::TooSlow);
        let most = MOST_WAITING as usize / BLOCK;
        assert!((most..=most + 1).contains(&taken), "{taken} blocks");
        // The accepted blocks are written as soon as that is possible.
        let reading = std::thread::spawn(move || {
            let mut bytes = Vec::new();
            reader.read_to_end(&mut bytes).map(|_| bytes.len())
        });
        drop(tape);
        assert_eq!(reading.join().expect("no panic").expect("a pipe"), MAGIC.len() + taken * BLOCK);
    }

    #[test]
    fn few_short_blocks_wait_for_a_disk_that_hangs() {
        let (_reader, file) = pipe();
        let mut tape = tape(file);
        tape.patience = Duration::ZERO;
        assert!((0..10_000).any(|_| tape.take(&mut vec![0; 1000]) == Err(RecordingEnd::TooSlow)));
    }

    #[test]
    fn recovery_waits_for_a_slow_disk_but_not_for_one_that_hangs() {
        let (mut reader, file) = pipe();
        let mut tape = tape(file);
        let (taken, _) = fill(&mut tape);
        tape.is_recovering.store(true, Ordering::Relaxed);
        let patience = std::mem::replace(&mut tape.patience, Duration::from_millis(10));
        assert_eq!(tape.take(&mut vec![0; BLOCK]), Err(RecordingEnd::TooSlow));
        tape.patience = patience;
        let reading = std::thread::spawn(move || io::copy(&mut reader, &mut io::sink()));
        (0..8).for_each(|_| assert_eq!(tape.take(&mut vec![0; BLOCK]), Ok(())));
        drop(tape);
        let written = reading.join().expect("no panic").expect("a pipe");
        assert_eq!(written as usize, MAGIC.len() + (taken + 8) * BLOCK);
    }

    #[test]
    fn a_disk_that_hangs_does_not_keep_the_program_from_ending() {
        let (reader, file) = pipe();
        let mut tape = tape(file);
        fill(&mut tape);
        tape.patience = Duration::ZERO;
        drop(tape);
        drop(reader);
    }

    #[test]
    fn a_disk_that_fails_ends_the_recording() {
        let full = File::options().write(true).open(Path::new("/dev/full")).expect("it is always there");
        let mut tape = tape(full);
        let end = loop {
            let (_, end) = fill(&mut tape);
            // The tape may appear too slow until the thread has tried to write.
            if end != RecordingEnd::TooSlow {
                break end;
            }
        };
        assert_eq!(end, RecordingEnd::Failed);
    }
}
