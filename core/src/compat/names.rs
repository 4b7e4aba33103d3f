//! The former names of renamed items. Each module here is re-exported by the module of the crate that had them.
//!
//! A struct with named fields gets a type alias, for which the compiler warns. Everything else is imported under its
//! former name, because an alias is no constructor and `use Alias::*` finds no variants.

pub(crate) mod root {
    pub use crate::compat::clock;
    #[doc(hidden)]
    #[deprecated = "renamed to `ControlCommand`"]
    pub type Command = crate::ControlCommand;
}

pub(crate) mod paxos {
    #[doc(hidden)]
    #[deprecated = "renamed to `ReplicaStatus`"]
    pub type Standing = crate::paxos::ReplicaStatus;
}

pub(crate) mod paxos_wire {
    #[doc(hidden)]
    #[deprecated = "renamed to `FrameError`"]
    pub use crate::paxos::wire::FrameError as Refusal;
}

pub(crate) mod recording {
    #[doc(hidden)]
    #[deprecated = "renamed to `ReplayDifference`"]
    pub type Difference = crate::recording::ReplayDifference;
    #[doc(hidden)]
    #[deprecated = "renamed to `RecordingEnd`"]
    pub use crate::recording::RecordingEnd as End;
    #[doc(hidden)]
    #[deprecated = "renamed to `RecordingHeader`"]
    pub type Header = crate::recording::RecordingHeader;
    #[doc(hidden)]
    #[deprecated = "renamed to `RecordingReader`"]
    pub type Reading<S> = crate::recording::RecordingReader<S>;
    #[doc(hidden)]
    #[deprecated = "renamed to `RecordingEntry`"]
    pub use crate::recording::RecordingEntry as Record;
    #[doc(hidden)]
    #[deprecated = "renamed to `RecordingSource`"]
    pub use crate::recording::RecordingSource as Source;
    #[doc(hidden)]
    #[deprecated = "renamed to `ReplayedTurn`"]
    pub type Turn = crate::recording::ReplayedTurn;
}

pub(crate) mod paxos_control {
    #[doc(hidden)]
    #[deprecated = "use `Control::Snapshot`"]
    pub const SNAPSHOT: &[u8] = b"snapshot";
}
