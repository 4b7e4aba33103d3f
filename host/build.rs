//! Identifies the sources of the simulator and of the model of Linux, for `BuildIdentity`.

fn main() {
    seedfast_stamp::library();
}
