//! The former names of renamed items. Each module here is re-exported by the module of the crate that had them.
//!
//! A struct with named fields gets a type alias, for which the compiler warns. Everything else is imported under its
//! former name, because an alias is no constructor and `use Alias::*` finds no variants.

pub(crate) mod draw {
    #[doc(hidden)]
    #[deprecated = "renamed to `SeedKeys`"]
    pub type Draw = crate::draw::SeedKeys;
    #[doc(hidden)]
    #[deprecated = "renamed to `KeyedDraws`"]
    pub type Draws = crate::draw::KeyedDraws;
}

pub(crate) mod images {
    #[doc(hidden)]
    #[deprecated = "renamed to `CrashModel`"]
    pub use crate::images::CrashModel as Model;
    #[doc(hidden)]
    #[deprecated = "renamed to `ImageSelection`"]
    pub use crate::images::ImageSelection as Scope;
    #[doc(hidden)]
    #[deprecated = "renamed to `VisitedImages`"]
    pub type Seen = crate::images::VisitedImages;
}

pub(crate) mod trace {
    pub use crate::compat::File;
    #[doc(hidden)]
    #[deprecated = "renamed to `TraceReader`"]
    pub type Reader<'a> = crate::trace::TraceReader<'a>;
    #[doc(hidden)]
    #[deprecated = "renamed to `TurnCause`"]
    pub use crate::trace::TurnCause as Reason;
    #[doc(hidden)]
    #[deprecated = "renamed to `SendOutcome`"]
    pub type Sent = crate::trace::SendOutcome;
    #[doc(hidden)]
    #[deprecated = "renamed to `Actor`"]
    pub use crate::trace::Actor as Who;
    #[doc(hidden)]
    #[deprecated = "renamed to `EventKind`"]
    pub use crate::trace::EventKind as What;
    #[doc(hidden)]
    #[deprecated = "renamed to `TracedStep`"]
    pub use crate::trace::TracedStep as Step;
}
