//! Identifies the sources of the simulator, for `BuildIdentity`.

fn main() {
    seedfast_stamp::simulator();
}
