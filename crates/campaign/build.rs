//! Identifies the sources that all products share, for `BuildIdentity`.

fn main() {
    seedfast_stamp::library();
}
