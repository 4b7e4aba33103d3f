//! The program that the tests run as real processes: by default two servers of a tally, and a witness.
#![expect(clippy::disallowed_methods, reason = "a test selects the name and the build")]

// The template calls the crate by this name.
extern crate seedfast_protocol as seedfast;

#[cfg(feature = "tokio-node")]
mod adder;
mod application;
mod beacon;
mod chain;
mod club;
#[cfg(feature = "tokio-node")]
mod echo;
mod gambler;
mod lazy_map;
mod ledger;
mod pinger;
mod streamer;
mod surveyor;
mod tally;
#[path = "../../../crates/new/template/src/node.rs"]
mod template;
mod watcher;

use ledger::{Extended, First, Swapped, ledger};
use seedfast_protocol::prelude::*;
use tally::Tally;

/// A binary has no development dependencies, so it reaches `getrandom` through the standard library.
#[expect(clippy::disallowed_types, reason = "the gambler needs the randomness of the machine")]
fn entropy() -> [u64; 2] {
    [0, 1].map(|number| std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), number))
}

fn main() -> ExitCode {
    let name = std::env::var("PROTOCOL_NAME").map_or("tally", |name| name.leak());
    match std::env::var("PROTOCOL_BUILD").unwrap_or_default().as_str() {
        #[cfg(feature = "tokio-node")]
        "adder" => adder::adder().main(),
        #[cfg(feature = "tokio-node")]
        "tolerant-adder" => adder::adder().allow_caught_panics().main(),
        #[cfg(feature = "tokio-node")]
        "echo" => {
            let node =
                |_: &NodeConfig| seedfast::TokioNode::new(echo::EchoNode).streams(&["first", "second"]);
            Protocol::new(name, 3, node).ordered_links().main()
        }
        "application" => application::run(),
        #[cfg(feature = "tokio")]
        "tokio-caller" => application::call_on_tokio(),
        "embedder" => application::embed(),
        "watcher" => Protocol::new(name, 3, |_| watcher::Watcher::default()).main(),
        "beacon" => beacon::beacon().main(),
        "subscribed" => {
            application::install_subscriber();
            beacon::beacon().main()
        }
        "first" => ledger::<First>().main(),
        "chained" => chain::chained(name, 3).main(),
        "deep-chained" => chain::chained(name, 3).deep_values().main(),
        "ordered-chained" => chain::chained(name, 3).ordered_links().main(),
        "deep-ordered-chained" => chain::chained(name, 3).ordered_links().deep_values().main(),
        "relapsing" => chain::relapsing().main(),
        "deep-relapsing" => chain::relapsing().deep_values().main(),
        #[cfg(feature = "sim")]
        "recursing" => {
            let workload = ClientWorkload::unchecked(|_| chain::ChainRequest::Recurse);
            chain::chained("recursing", 1).clients(1, workload).main()
        }
        "wide" => ledger::<chain::Wide>().main(),
        "club" => club::club().main(),
        "recovering" => club::club().recovers_lost_data().main(),
        "refounding" => club::club().founds_again().main(),
        "swapped" => ledger::<Swapped>().main(),
        "extended" => ledger::<Extended>().main(),
        "ordered" => streamer::Streamer::protocol(name, 10).ordered_links().main(),
        "unordered" => streamer::Streamer::protocol(name, 0).main(),
        "gambler" => {
            let protocol = Protocol::new(name, 3, gambler::Gambler::new);
            // Its tests judge only whether runs repeat.
            #[cfg(feature = "sim")]
            let protocol = protocol.allow_warning("judges: no-judges");
            protocol.main()
        }
        "lazy-maps" => lazy_map::lazy_maps().main(),
        "surveyor" => Protocol::new(name, 3, |_| surveyor::Surveyor::default()).main(),
        "template" => Protocol::new("template", 3, |_| template::RegisterNode::default()).main(),
        "rejoining" => {
            Protocol::new("tally", 3, |_| template::RegisterNode::default()).recovers_lost_data().main()
        }
        "fixed" => {
            Protocol::new(name, 3, Tally::new).setting("factor", 1, 1..=3).fixed_setting("factor").main()
        }
        "refixed" => {
            Protocol::new(name, 3, Tally::new).setting("factor", 2, 1..=3).fixed_setting("factor").main()
        }
        "forgetful" => {
            let protocol = Protocol::new(name, 3, Tally::new).setting("factor", 1, 1..=3);
            protocol.max_down(NodeLimit::AtMost(1), |_: &Tally| false).main()
        }
        "old-pingers" => pinger::old().main(),
        "new-pingers" => pinger::new().main(),
        _ => Protocol::new(name, 2, Tally::new).nodes(1, Tally::new).setting("factor", 1, 1..=3).main(),
    }
}
