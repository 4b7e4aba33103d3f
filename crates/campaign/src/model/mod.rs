//! The model of a run, which the timeline, the picture, `--at`, the export, `play` and `explore` read.
//!
//! A record of a trace names a message, an operation or a connection only by its number. [`RunReader`] resolves these
//! numbers, so that a [`ModelEvent`] has the things themselves: a turn has the message that it receives, or the
//! operation that it completes. A view matches on `RunFact`, and pairs nothing.
//!
//! | part | has |
//! |---|---|
//! | `messages`, `storage` | messages with their deliveries, and storage operations |
//! | `requests` | each request with its response, and the turns between them |
//! | `faults` | the periods of faults and stops |
//! | `descriptions`, `lines` | all of these in the terms of their protocol |
//!
//! A trace in memory is read with `read`, and one on disk with `spool`. `seedfast-replay` reads recordings. All of them
//! stream: a message or an operation is kept only until shortly after its last event.

mod descriptions;
pub(crate) mod faults;
mod lines;
mod messages;
mod reader;
pub(crate) mod requests;
pub(crate) mod spool;
mod storage;

pub use descriptions::Descriptions;
pub(crate) use messages::{ConnectionParties, MessageDelivery, MessageKind, RunMessage};
pub use reader::{RECORDED_MESSAGES, RunReader};
pub(crate) use reader::{read, read_excerpt, read_records, records};
pub(crate) use storage::{OperationKind, StorageOperation, WriteProgress};

use seedfast_boundary::{Geometry, Instant, Now, ObservationKind};
use seedfast_sim::Nanos;
use seedfast_sim::trace::{Actor, Event, ImageWrite};
use std::rc::Rc;

/// An event of a run, with all that it refers to. A reference is `None` if the reader has not seen its beginning.
pub struct ModelEvent<'a> {
    /// Its position in the run, from 1.
    pub(crate) index: u64,
    pub(crate) at: Nanos,
    pub(crate) who: Actor,
    /// The incarnation of its node; 0 where there is none.
    pub(crate) incarnation: u32,
    pub(crate) fact: RunFact<'a>,
    /// What it was read from. Only the printer of traces needs that.
    pub(crate) record: Event<'a>,
}

/// What happens in an event.
pub(crate) enum RunFact<'a> {
    /// A node or a client takes a turn, whose outputs follow. A client has no clocks of its own.
    Turn { input: TurnInput, clocks: Option<Now> },
    /// A frame, a request, a response or the close of a connection is sent, as one message for each receiver.
    Send { kind: MessageKind, bytes: &'a [u8], messages: Vec<Rc<RunMessage>> },
    /// An operation begins, which a later turn completes.
    Submit(Rc<StorageOperation>),
    /// A timer is set to a local time, or cancelled.
    SetTimer { id: u16, due: Option<Instant> },
    /// A node reports a step, a probe or a logged line.
    Observe { kind: ObservationKind, bytes: &'a [u8] },
    /// A node changes the address of a peer.
    SetAddress,
    /// A node ends its own process.
    Halt,
    /// The network drops a copy of a message, or holds it back.
    Intercept(Option<Rc<RunMessage>>),
    /// A device executes a step of an operation, or loses it.
    Progress { device: u8, operation: Option<Rc<StorageOperation>>, stage: WriteProgress },
    /// A one-sided write of a peer changes the node's memory.
    RemoteWrite,
    /// A power loss leaves this of the writes that were not durable. Each has its operation at the same position.
    Image { device: u8, writes: Vec<ImageWrite<'a>>, operations: Vec<Option<Rc<StorageOperation>>> },
    /// The process of a node ends. [`faults::NodeStop`] has the cause and the period.
    Stop { loses_power: bool },
    /// A fault is injected. [`faults::InjectedFault`] has its effect and its period.
    Fault { target: Option<u8> },
    /// A slow turn or a lasting fault ends.
    DelayedEnd,
    /// The run is over.
    Verdict,
}

/// What causes a turn.
pub(crate) enum TurnInput {
    /// The start of a client, or of an incarnation with its devices.
    Start(Vec<Geometry>),
    Message(MessageDelivery),
    Timer(u16),
    EndOfBurst,
    /// The end of an operation, with the reason if it has failed.
    Completion {
        operation: Option<Rc<StorageOperation>>,
        failure: Option<&'static str>,
        has_data: bool,
    },
    /// A command of an operator, with its connection if a client has sent it.
    Command(Option<ConnectionParties>),
    /// A client detects that a node has lost this connection.
    BrokenConnection(u64, Option<ConnectionParties>),
    /// The queue towards a peer has become shorter.
    SendQueue,
    /// A one-sided write of a peer has ended.
    RemoteWrite,
}

impl RunFact<'_> {
    /// Whether it belongs to the latest turn of its node or client.
    pub(crate) fn is_output(&self) -> bool {
        matches!(
            self,
            Self::Send { .. }
                | Self::Submit(_)
                | Self::SetTimer { .. }
                | Self::Observe { .. }
                | Self::SetAddress
                | Self::Halt
        )
    }

    /// Returns the message that arrives, or that is intercepted on its way.
    pub(crate) fn arriving_message(&self) -> Option<&RunMessage> {
        match self {
            Self::Turn { input: TurnInput::Message(MessageDelivery { message, .. }), .. }
            | Self::Intercept(message) => message.as_deref(),
            _ => None,
        }
    }

    /// Returns the write or the sync that is submitted, completed or lost.
    pub(crate) fn submission(&self) -> Option<&StorageOperation> {
        let operation = match self {
            Self::Submit(operation) => operation,
            Self::Turn { input: TurnInput::Completion { operation, .. }, .. }
            | Self::Progress { operation, stage: WriteProgress::Lost, .. } => operation.as_ref()?,
            _ => return None,
        };
        matches!(operation.kind, OperationKind::Write | OperationKind::Sync).then_some(operation)
    }
}
