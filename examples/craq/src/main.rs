//! CRAQ in both worlds: `run` simulates it, and `local` starts six real processes.

use seedfast::prelude::*;

fn main() -> ExitCode {
    example_craq::simulation::scenarios().main()
}
