//! A node's end of the connection of a backup. However that ends, dropping its future resumes the node.

use super::DeviceChunk;
use super::snapshot::{DeviceSnapshot, SnapshotControl};
use super::wire::{BackupReply, BackupRequest, DirectoryAtCut, DirectoryFiles};
use crate::crash_limit::CrashLimit;
use crate::stack::NodeRoster;
use seedfast_boundary::{Duration, Pool};
use seedfast_runtime::defer_outputs;
use seedfast_runtime::frame::{find_request, put_answer};
use seedfast_runtime::identity::IdentityGuard;
use seedfast_runtime::runtime::drive::Stop;
use seedfast_runtime::runtime::race::{Either, race};
use seedfast_runtime::runtime::{Runtime, Stream, read, remember};
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Poll, Waker};

/// Maximum duration of a pause, whatever the command asks for.
const MAX_LEASE: Duration = Duration::from_secs(1);
/// The time after which a node gives up a command that neither sends nor receives.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of bytes per read. Requests are tiny.
const READ: usize = 256;

const DISCONNECTED: &str = "it has lost the connection to the command";
const UNEXPECTED: &str =
    "it has received a request that it cannot decode: run the program that the node runs";

/// The files of a node. Errors are sentences about "it".
pub trait BackupStorage {
    /// Where chunks wait that exceed the limit of memory.
    type Spill: ChunkSpill;

    /// Reads the small files of the data directory.
    async fn read_files(&self) -> Result<DirectoryFiles, String>;

    /// Returns an empty spill, which is discarded when it is dropped.
    fn spill(&self) -> Self::Spill;
}

/// A stack outside of memory, for chunks that were overwritten before the command was ready for them. Calls take effect in
/// the order in which they are first polled.
pub trait ChunkSpill {
    /// Puts chunks on the stack.
    async fn push(&self, chunks: Vec<DeviceChunk>) -> Result<(), String>;

    /// Takes the topmost chunk.
    async fn pop(&self) -> Result<DeviceChunk, String>;
}

/// What a backup copies of one node.
pub struct BackupSource<R: Runtime, S> {
    /// The runtime of the node.
    pub runtime: R,
    /// The signal of the loop that drives the device.
    pub stop: Stop,
    /// The snapshots of the node's device.
    pub device: Rc<SnapshotControl>,
    /// The guard, which has the node's record.
    pub guard: Rc<IdentityGuard<R>>,
    /// The roster, which has the node's address book.
    pub roster: NodeRoster<R>,
    /// The limit by which a protocol refuses backups.
    pub crash_limit: CrashLimit,
    /// The files of the node.
    pub storage: S,
}

struct NodeCut {
    snapshot: DeviceSnapshot,
    record: String,
    book: String,
}

/// Keeps other backups out until it is dropped.
struct BackupClaim<'a>(&'a Cell<bool>);

impl Drop for BackupClaim<'_> {
    fn drop(&mut self) {
        self.0.set(false);
    }
}

/// Keeps a loop from executing outputs until it is dropped.
struct OutputPause(Rc<RefCell<Option<Waker>>>);

impl OutputPause {
    fn begin(stop: &Stop) -> Self {
        let driver = Rc::new(RefCell::new(None));
        let paused = Rc::downgrade(&driver);
        let until_dropped = poll_fn(move |cx| {
            let Some(driver) = paused.upgrade() else { return Poll::Ready(()) };
            remember(&mut driver.borrow_mut(), cx);
            Poll::Pending
        });
        defer_outputs(stop, until_dropped);
        OutputPause(driver)
    }
}

impl Drop for OutputPause {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Waker::wake);
    }
}

struct CommandConnection<'a, R, T> {
    runtime: &'a R,
    stream: T,
    received: Vec<u8>,
}

impl<R: Runtime, S: BackupStorage> BackupSource<R, S> {
    /// Serves a stream on which an administrator has asked for a backup. Returns why the node was not copied.
    pub async fn serve(&self, stream: impl Stream) -> Result<(), String> {
        let mut command = CommandConnection { runtime: &self.runtime, stream, received: Vec::new() };
        let served = self.take_part(&mut command).await;
        if let Err(why) = &served {
            let _ = command.send(&BackupReply::Refused(why.clone())).await;
        }
        command.stream.close();
        served
    }

    async fn take_part(&self, command: &mut CommandConnection<'_, R, impl Stream>) -> Result<(), String> {
        self.crash_limit.check_backup(self.roster.members().len())?;
        if self.device.is_claimed.replace(true) {
            return Err("it is being copied by another backup: wait until that has ended".into());
        }
        let _claim = BackupClaim(&self.device.is_claimed);
        command.send(&BackupReply::Ready).await?;
        let mut cut = None;
        loop {
            match command.receive().await? {
                BackupRequest::Pause(lease) => {
                    drop(cut);
                    cut = self.pause(command, lease.min(MAX_LEASE)).await?;
                    let reply = if cut.is_some() { BackupReply::Resumed } else { BackupReply::Expired };
                    command.send(&reply).await?;
                }
                BackupRequest::Copy => return self.copy(command, cut.ok_or(UNEXPECTED)?).await,
                BackupRequest::Resume => return Err(UNEXPECTED.into()),
            }
        }
    }

    /// Returns after the request to resume, with the cut if the node was paused until then.
    async fn pause(
        &self,
        command: &mut CommandConnection<'_, R, impl Stream>,
        lease: Duration,
    ) -> Result<Option<NodeCut>, String> {
        if let Some(why) = self.guard.obstacle() {
            return Err(why);
        }
        let pause = OutputPause::begin(&self.stop);
        let cut = NodeCut {
            snapshot: self.device.cut(),
            record: self.guard.record().to_string(),
            book: self.roster.book().to_string(),
        };
        let mut resumed = pin!(async {
            command.send(&BackupReply::Paused).await?;
            match command.receive().await? {
                BackupRequest::Resume => Ok(()),
                BackupRequest::Pause(_) | BackupRequest::Copy => Err(UNEXPECTED.to_owned()),
            }
        });
        let expired = self.runtime.sleep(self.runtime.now().monotonic + lease);
        let first = race(&self.runtime, &mut resumed, expired).await;
        drop(pause);
        match first {
            Either::First(resumed) => resumed.map(|()| Some(cut)),
            Either::Second(()) => {
                drop(cut);
                resumed.await.map(|()| None)
            }
        }
    }

    async fn copy(
        &self,
        command: &mut CommandConnection<'_, R, impl Stream>,
        cut: NodeCut,
    ) -> Result<(), String> {
        let NodeCut { snapshot, record, book } = cut;
        let spill = self.storage.spill();
        let spilled = Cell::new(0);
        let send = async {
            // The types are stored before any record that has them, so the file is read after the cut.
            let files = command.while_connected(self.storage.read_files()).await?;
            let is_used = self.device.is_used.get();
            let chunks = snapshot.chunks();
            let directory =
                DirectoryAtCut { size: self.device.capacity, chunks, is_used, record, book, files };
            command.send(&BackupReply::Directory(Box::new(directory))).await?;
            for _ in 0..chunks {
                let next = async {
                    if spilled.get() == 0 {
                        return poll_fn(|cx| snapshot.poll_chunk(cx)).await.map_err(|why| why.to_string());
                    }
                    spilled.update(|count| count - 1);
                    spill.pop().await
                };
                let chunk = command.while_connected(next).await?;
                command.send(&BackupReply::Chunk(chunk)).await?;
            }
            Ok(())
        };
        let keep_spilling = async {
            loop {
                let excess = poll_fn(|cx| snapshot.poll_excess(cx)).await.map_err(|why| why.to_string())?;
                spilled.update(|count| count + excess.len());
                spill.push(excess).await?;
            }
        };
        let (Either::First(copied) | Either::Second(copied)) = race(&self.runtime, send, keep_spilling).await;
        copied
    }
}

impl<R: Runtime, T: Stream> CommandConnection<'_, R, T> {
    async fn send(&mut self, reply: &BackupReply) -> Result<(), String> {
        let mut frame = Vec::new();
        put_answer(&mut frame, &reply.encode());
        self.stream.write(&mut frame);
        let flushed = in_time(self.runtime, poll_fn(|cx| self.stream.poll_flush(cx))).await?;
        flushed.map_err(|_| DISCONNECTED.into())
    }

    async fn receive(&mut self) -> Result<BackupRequest, String> {
        loop {
            let found = find_request(&self.received, &mut Pool::new(0)).map_err(|_| UNEXPECTED)?;
            if let Some((request, length)) = found {
                self.received.drain(..length);
                return BackupRequest::decode(&request.bytes).map_err(|_| UNEXPECTED.into());
            }
            if !matches!(
                in_time(self.runtime, read(&mut self.stream, &mut self.received, READ)).await?,
                Ok(1..)
            ) {
                return Err(DISCONNECTED.into());
            }
        }
    }

    /// Waits for the node's own disk. The command sends nothing meanwhile, so a read returns only when it has gone.
    async fn while_connected<V>(
        &mut self,
        work: impl Future<Output = Result<V, String>>,
    ) -> Result<V, String> {
        let ended = in_time(self.runtime, read(&mut self.stream, &mut self.received, READ));
        match race(self.runtime, work, ended).await {
            Either::First(done) => done,
            Either::Second(Ok(_)) => Err(DISCONNECTED.into()),
            Either::Second(Err(_)) => Err("its disk does not respond: check it".into()),
        }
    }
}

async fn in_time<V>(runtime: &impl Runtime, work: impl Future<Output = V>) -> Result<V, String> {
    match race(runtime, work, runtime.sleep(runtime.now().monotonic + COMMAND_TIMEOUT)).await {
        Either::First(done) => Ok(done),
        Either::Second(()) => {
            Err("it has waited a minute for the command: check the network and the target disk".into())
        }
    }
}
