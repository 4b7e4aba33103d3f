//! Identifies the sources of the state machine and of the protocol, so that a recording names them.

fn main() {
    seedfast_stamp::state_machine();
}
