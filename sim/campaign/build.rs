//! Identifies the sources of the simulator, for `BuildIdentity`.

fn main() {
    seedfast_build_stamp::simulator();
}
