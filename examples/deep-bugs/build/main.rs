//! With the feature `craq`, copies that example and plants its mutants.

#[cfg(feature = "craq")]
mod craq;
#[cfg(feature = "craq")]
#[allow(dead_code)]
#[path = "../../../dev/xtask/src/mutants/plant.rs"]
mod plant;

/// What `plant` needs of its sibling in xtask.
#[cfg(feature = "craq")]
mod list {
    pub(crate) struct SourceEdit {
        pub(crate) function: Option<String>,
        pub(crate) old: String,
        pub(crate) new: String,
    }
}

fn main() {
    println!("cargo::rerun-if-changed=build");
    #[cfg(feature = "craq")]
    craq::write_module();
}
