//! Replays and draws the recordings of real nodes, for the `seedfast` command and for the programs of users.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
#![forbid(unsafe_code)]

mod diagram;
mod files;
mod lines;
mod other_build;
mod otlp;
mod reader;
mod session;
mod subject;
mod watch;

pub use diagram::{DiagramRequest, show};
pub use files::{FileSource, find};
pub use otlp::{TraceRequest, export_traces};
pub use session::{Selection, replay_all, stuck};
pub use subject::{CrashInterceptor, RecordingFormat, RecordingOrigin, ReplaySubject};
pub use watch::{Reporter, watched};
