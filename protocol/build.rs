//! Identifies the sources that simulate a protocol, for `BuildIdentity`.

fn main() {
    // Without any such line, cargo would compile the library again after an edit of its tests.
    println!("cargo::rerun-if-changed=build.rs");
    #[cfg(feature = "sim")]
    seedfast_stamp::library();
}
