//! What only the crates of Seedfast need of this one. It may change in any release.

pub use crate::failure::{
    CycleLink, FailureClass, FailureIdentity, FailureRecord, NamedOperation, QuotedLine,
};
