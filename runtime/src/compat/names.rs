//! The former names of renamed items. Each module here is re-exported by the module of the crate that had them.
//!
//! A struct with named fields gets a type alias, for which the compiler warns. Everything else is imported under its
//! former name, because an alias is no constructor and `use Alias::*` finds no variants.

pub(crate) mod journal {
    #[doc(hidden)]
    #[deprecated = "renamed to `ExpectedOwner`"]
    pub type Expected = crate::journal::ExpectedOwner;
    #[doc(hidden)]
    #[deprecated = "renamed to `JournalEvent`"]
    pub use crate::journal::JournalEvent as Happened;
    #[doc(hidden)]
    #[deprecated = "renamed to `RecordKind`"]
    pub use crate::journal::RecordKind as Kind;
    #[doc(hidden)]
    #[deprecated = "renamed to `RecoveryOptions`"]
    pub type Setting = crate::journal::RecoveryOptions;
    #[doc(hidden)]
    #[deprecated = "renamed to `DeviceOrigin`"]
    pub use crate::journal::DeviceOrigin as Standing;
    #[doc(hidden)]
    #[deprecated = "renamed to `RecoveryStatus`"]
    pub use crate::journal::RecoveryStatus as Step;
}

pub(crate) mod journal_frame {
    #[doc(hidden)]
    #[deprecated = "renamed to `RecordKind`"]
    pub use crate::journal::RecordKind as Kind;
}

pub(crate) mod journal_layout {
    #[doc(hidden)]
    #[deprecated = "renamed to `DeviceOrigin`"]
    pub use crate::journal::DeviceOrigin as Standing;
}

pub(crate) mod journal_recovery {
    #[doc(hidden)]
    #[deprecated = "renamed to `RecoveryOptions`"]
    pub type Setting = crate::journal::RecoveryOptions;
    #[doc(hidden)]
    #[deprecated = "renamed to `RecoveryStatus`"]
    pub use crate::journal::RecoveryStatus as Step;
}

pub(crate) mod journal_survey {
    #[doc(hidden)]
    #[deprecated = "renamed to `SurveyedFrame`"]
    pub type Found<'a> = crate::journal::survey::SurveyedFrame<'a>;
}

pub(crate) mod journal_writer {
    #[doc(hidden)]
    #[deprecated = "renamed to `JournalEvent`"]
    pub use crate::journal::JournalEvent as Happened;
}

pub(crate) mod runtime_drive {
    #[doc(hidden)]
    #[deprecated = "renamed to `DriveEnd`"]
    pub use crate::runtime::drive::DriveEnd as Ended;
}

pub(crate) mod transport {
    #[doc(hidden)]
    #[deprecated = "renamed to `MeshCounters`"]
    pub type Counts = crate::transport::MeshCounters;
    #[doc(hidden)]
    #[deprecated = "renamed to `MeshView`"]
    pub type Watch<R> = crate::transport::MeshView<R>;
}
