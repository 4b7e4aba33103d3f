//! Identifies the commit and all sources of the command, for `BuildIdentity`.

fn main() {
    seedfast_stamp::command();
}
