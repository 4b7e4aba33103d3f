//! Tests of the components of Paxos, each alone: the journal, the store, the transport and one replica.
//!
//! They run no code of a user, so the installed `seedfast` leaves them out. The program of this crate has the same
//! commands, for these scenarios and for the built-in ones, and `explore journal`:
//!
//! ```text
//! cargo components run                       # the whole mix, which CI and the mutants run
//! cargo components run journal replica
//! cargo components replay store-7.repro
//! cargo components explore journal --for 1m
//! ```
//!
//! `mutants/` and `harmless.toml` have the changes that `cargo xtask mutants`, `bugs` and `harmless` plant in it.
#![forbid(unsafe_code)]

pub mod component;
pub mod explore;
pub mod transport;

use seedfast_sim::Scenario;

/// Returns the built-in scenarios and those of the components.
pub fn all() -> Vec<&'static dyn Scenario> {
    let mut all = Vec::new();
    // A seed selects its scenario of the mix by position, and the figures of the mutants are those of this order.
    for built_in in seedfast_scenarios::all() {
        all.push(built_in);
        match built_in.name() {
            "full-stack" => all.extend([&component::JOURNAL as &dyn Scenario, &component::STORE]),
            "connections" => all.push(&transport::TRANSPORT),
            "groups" => all.push(&component::REPLICA),
            _ => {}
        }
    }
    all
}
