//! The stamps of the products in this executable, which their build scripts have made with `seedfast-stamp`.
//!
//! This crate lies below the products, and would be recompiled for each of them if it watched their sources. So each
//! calls `register_stamp!`, which acts before `main`. A call at run time would not do: the identity of an executable would depend on
//! which of its tests starts first, and a new process would then take a bundle for that of another build.

#[doc(hidden)]
pub use inventory::submit;

/// The variables that `seedfast-stamp` has set for a crate.
#[doc(hidden)]
#[derive(Debug)]
pub struct BuildStamp {
    pub commit: &'static str,
    pub dirty: &'static str,
    pub sources: &'static str,
    pub lock: &'static str,
}

inventory::collect!(BuildStamp);

/// The stamp of the crates that all products share.
static SHARED: BuildStamp = BuildStamp {
    commit: env!("SEEDFAST_COMMIT"),
    dirty: env!("SEEDFAST_DIRTY"),
    sources: env!("SEEDFAST_SOURCES"),
    lock: env!("SEEDFAST_LOCK"),
};

/// Returns the stamps of all products in a fixed order, or else that of this crate, which each of them includes.
pub(crate) fn linked() -> Vec<&'static BuildStamp> {
    let mut stamps: Vec<_> = inventory::iter::<BuildStamp>().collect();
    if stamps.is_empty() {
        stamps.push(&SHARED);
    }
    stamps.sort_by_key(|stamp| stamp.sources);
    stamps
}
