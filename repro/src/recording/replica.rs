//! Creates the replica of a recording, and describes its requests, responses and state.

use super::redact::{self, MACHINE as REDACTED};
use seedfast_core::client::{Request, Response};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::Replica;
use seedfast_core::recording::{RecordingReader, Unreadable, decode_header};
use seedfast_core::{Input, Kind, Now, Outbox, Process};
use seedfast_replay::{FileSource, RecordingFormat, RecordingOrigin, ReplaySubject};
use seedfast_scenarios::recorded;
use seedfast_sim::trace::shown_bytes;
use std::fs::File;
use std::io;
use std::path::Path;

/// Opens the recording of a replica.
pub(super) fn open(path: &Path) -> Result<RecordingReader<FileSource>, Unreadable<io::Error>> {
    RecordingReader::open(FileSource(File::open(path).map_err(Unreadable::Source)?))
}

/// The recordings of `seedfast-kv`, and their redacted copies.
pub(super) struct ReplicaFormat;

impl RecordingFormat for ReplicaFormat {
    fn subject(&self, header: &[u8]) -> Result<ReplaySubject, String> {
        let header = decode_header(header)?;
        let mut rows = vec![("recorded by", header.build.clone())];
        let is_redacted = header.machine.starts_with(REDACTED);
        let process: Box<dyn Process> = if is_redacted {
            rows.push(("redacted", "the protocol is replayed; the data of clients is replaced".into()));
            Box::new(DescribedReplica { replica: redact::replica(&header)?, is_redacted })
        } else {
            Box::new(DescribedReplica { replica: recorded::replica(&header)?, is_redacted })
        };
        let build = &header.build;
        let other_commit = (!recorded::same_sources(build)).then(|| recorded::commit_of(build));
        let warning = other_commit.as_ref().map(|commit| {
            format!(
                "another build recorded this, so its turns may differ here:\n  recorded by {build}\n  \
                 this is {}\n  {commit} reproduces it",
                recorded::BUILD
            )
        });
        let (cluster, node, incarnation) = (header.cluster, header.node, header.incarnation.0);
        let origin = RecordingOrigin { cluster, node, incarnation, rows, warning, other_commit };
        Ok(ReplaySubject { process, origin, take_fatal_panic: || None, likely_causes: Box::new(Vec::new) })
    }

    fn is_protocol(&self) -> bool {
        false
    }
}

struct DescribedReplica<M> {
    replica: Replica<M>,
    is_redacted: bool,
}

impl<M: ChunkedMachine> Process for DescribedReplica<M> {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        self.replica.turn(now, input, out);
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.replica.describe(kind, frame)
    }

    fn describe_request(&self, request: &[u8]) -> Option<String> {
        let request = Request::decode(request).ok()?;
        Some(format!("{:?}, {}", request.verb, shown_bytes(request.payload)))
    }

    fn describe_response(&self, response: &[u8]) -> Option<String> {
        let response = Response::decode(response).ok()?;
        Some(format!("{:?}, {}", response.status, shown_bytes(response.payload)))
    }

    fn describe_state(&self) -> Option<String> {
        let status = self.replica.status()?;
        let role = if status.leads.is_some() { "leads" } else { "follows" };
        let (promised, decided, applied) = (status.promised, status.decided.0, status.applied.0);
        // The machine that replays lengths has no state.
        let digest =
            if self.is_redacted { String::new() } else { format!(", digest {:016x}", status.digest) };
        Some(format!("{role}, promised {promised}, decided below {decided}, applied below {applied}{digest}"))
    }
}
