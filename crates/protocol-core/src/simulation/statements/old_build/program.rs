//! The child processes of an old program. A run takes one and returns it, so there is one for each job.

use crate::turns::channels::{self, TurnSocket};
use crate::turns::description::BuildDescription;
use crate::turns::{COMMAND, FactWriter, MAGIC, ReceivedFacts, VERSION, receive};
use seedfast_worker::watchdog::stretched;
use std::io::{self, BufReader, ErrorKind, PipeWriter, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// The real time in which the program has to reply, on an idle machine. It is well below the limit of a whole seed.
const REPLY_LIMIT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(500);
const REBUILD: &str = "name a program that ends in `Protocol::main`, built with Seedfast 0.1.7 or later";
pub(in crate::simulation) const MALFORMED: &str = "has sent a malformed reply";

pub(in crate::simulation) struct OldProgram {
    pub(in crate::simulation) path: PathBuf,
    /// The length and the time of the file at the first start.
    stamp: Option<FileStamp>,
    idle: Mutex<Vec<ProgramChild>>,
}

#[expect(clippy::disallowed_types, reason = "it is only compared with itself")]
type FileStamp = (u64, std::time::SystemTime);

fn stamp_of(path: &Path) -> Option<FileStamp> {
    let metadata = path.metadata().ok()?;
    Some((metadata.len(), metadata.modified().ok()?))
}

impl OldProgram {
    /// Starts the program for the first time. An error is a sentence without its subject, as all of this module are.
    pub(super) fn start(path: &Path) -> Result<(Self, BuildDescription), String> {
        let stamp = stamp_of(path);
        let (child, description) = ProgramChild::start(path)?;
        Ok((OldProgram { path: path.to_owned(), stamp, idle: Mutex::new(vec![child]) }, description))
    }

    pub(in crate::simulation) fn take_child(&self) -> Result<ProgramChild, String> {
        if let Some(child) = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop() {
            return Ok(child);
        }
        if stamp_of(&self.path) != self.stamp {
            return Err(
                "has changed since this command began: name a copy that no build overwrites".to_owned()
            );
        }
        Ok(ProgramChild::start(&self.path)?.0)
    }

    pub(in crate::simulation) fn return_child(&self, child: ProgramChild) {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).push(child);
    }
}

/// A socket whose reads fail after [`REPLY_LIMIT`] without any byte.
struct PatientSocket(TurnSocket);

impl Read for PatientSocket {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        // Timeouts are counted, because a seeded thread has no real clock, and a suspension must not count.
        let mut waited = Duration::ZERO;
        loop {
            match self.0.read(into) {
                Err(why) if why.kind() == ErrorKind::WouldBlock => waited += POLL,
                result => return result,
            }
            if waited >= stretched(REPLY_LIMIT) {
                return Err(ErrorKind::TimedOut.into());
            }
        }
    }
}

pub(in crate::simulation) struct ProgramChild {
    process: Child,
    calls: PipeWriter,
    replies: BufReader<PatientSocket>,
}

impl ProgramChild {
    fn start(path: &Path) -> Result<(Self, BuildDescription), String> {
        let mut child = Self::spawn(path).map_err(|why| format!("cannot be started ({why}): {REBUILD}"))?;
        let mut beginning = [0; MAGIC.len() + 1];
        if let Err(why) = child.replies.read_exact(&mut beginning) {
            return Err(format!(
                "{}, and seems to lack the command `{COMMAND}`: {REBUILD}",
                child.explain(&why)
            ));
        }
        let [magic @ .., version] = beginning;
        if magic != MAGIC {
            return Err(format!("is no program of Seedfast: {REBUILD}"));
        }
        if version != VERSION {
            return Err(format!(
                "has version {version} of `{COMMAND}`, and this build reads up to {VERSION}: build both with the same Seedfast"
            ));
        }
        let facts = receive(&mut child.replies).map_err(|why| child.explain(&why))?;
        Ok((child, BuildDescription::read(&facts).map_err(|_| MALFORMED)?))
    }

    fn spawn(path: &Path) -> io::Result<Self> {
        let (replies, stdin) = channels::pair()?;
        replies.set_read_timeout(Some(POLL))?;
        let (stdout, calls) = io::pipe()?;
        // A bare name would be searched in `PATH`, although the hash is that of the file here.
        let mut command = Command::new(std::path::absolute(path)?);
        command.args([COMMAND, &VERSION.to_string()]).stdin(stdin).stdout(stdout);
        let replies = BufReader::with_capacity(64 << 10, PatientSocket(replies));
        Ok(ProgramChild { process: command.spawn()?, calls, replies })
    }

    pub(in crate::simulation) fn call(&mut self, call: &mut FactWriter) -> Result<ReceivedFacts, String> {
        let reply = call.send(&self.calls).and_then(|()| receive(&mut self.replies));
        reply.map_err(|why| self.explain(&why))
    }

    fn explain(&mut self, why: &io::Error) -> String {
        match why.kind() {
            ErrorKind::TimedOut => format!("has not replied for at least {REPLY_LIMIT:?} of real time"),
            ErrorKind::InvalidData => MALFORMED.to_owned(),
            // A process that is exiting keeps its status.
            _ => match self.process.kill().and_then(|()| self.process.wait()) {
                Ok(status) => format!("has ended ({status})"),
                Err(_) => format!("is unreachable ({why})"),
            },
        }
    }
}

impl Drop for ProgramChild {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}
