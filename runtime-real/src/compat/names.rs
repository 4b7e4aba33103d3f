//! The former names of renamed items. Each module here is re-exported by the module of the crate that had them.
//!
//! A struct with named fields gets a type alias, for which the compiler warns. Everything else is imported under its
//! former name, because an alias is no constructor and `use Alias::*` finds no variants.

pub(crate) mod root {
    #[doc(hidden)]
    #[deprecated = "renamed to `RingCounters`"]
    pub type Counts = crate::RingCounters;
}

pub(crate) mod device {
    #[doc(hidden)]
    #[deprecated = "renamed to `WriteStrategy`"]
    pub use crate::device::WriteStrategy as Means;
    #[doc(hidden)]
    #[deprecated = "renamed to `open_uncached`"]
    pub use crate::device::open_uncached as past_the_cache;
}
