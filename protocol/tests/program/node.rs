//! The program that the tests run as real processes: two servers of a tally, and a witness.
#![expect(clippy::disallowed_methods, reason = "a test selects the name")]

mod tally;

use seedfast_protocol::prelude::*;
use tally::Tally;

fn main() -> ExitCode {
    let name = std::env::var("PROTOCOL_NAME").map_or("tally", |name| name.leak());
    Protocol::new(name, 2, Tally::new).nodes(1, Tally::new).setting("factor", 1, 1..=3).main()
}
