//! Identifies the sources of the components' tests and of the core, for `BuildIdentity`.

fn main() {
    seedfast_stamp::library();
}
