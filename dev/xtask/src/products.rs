//! The three products (`ARCHITECTURE.md`), and the packages whose tests `.ci/run PRODUCT` leaves out.

use crate::{TaskResult, shell};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// A product, whose name selects a part of CI.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Product {
    /// A user's protocol, simulated and deployed.
    Protocols,
    /// The Paxos store, with its simulation.
    Store,
    /// Unmodified programs.
    Programs,
}

/// The packages of the workspace, each with those of the workspace that it depends on outside its tests.
type PackageGraph = BTreeMap<String, Vec<String>>;

impl Product {
    pub(crate) const ALL: [Product; 3] = [Product::Protocols, Product::Store, Product::Programs];

    /// Returns its name on the command line.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Product::Protocols => "protocols",
            Product::Store => "store",
            Product::Programs => "programs",
        }
    }

    fn roots(self) -> &'static [&'static str] {
        match self {
            Product::Protocols => &["seedfast-protocol"],
            Product::Store => &["seedfast-server", "seedfast-scenarios"],
            Product::Programs => &["seedfast-linux", "seedfast-init"],
        }
    }

    /// Whether the package is a root of this product, is used by one, or uses one.
    fn contains(self, package: &str, graph: &PackageGraph) -> bool {
        // The store gets its campaigns and the replay of recordings from `seedfast`, which also uses the model of Linux.
        let is_tool_of_store = self == Product::Store && reaches(graph, "seedfast-replay", package);
        is_tool_of_store
            || self.roots().iter().any(|root| reaches(graph, root, package) || reaches(graph, package, root))
    }
}

fn reaches(graph: &PackageGraph, from: &str, to: &str) -> bool {
    from == to || graph.get(from).into_iter().flatten().any(|next| reaches(graph, next, to))
}

/// Returns the packages that belong only to products other than the `chosen` ones.
pub(crate) fn packages_of_others(chosen: &[Product]) -> TaskResult<BTreeSet<String>> {
    Ok(omitted(chosen, &package_graph()?))
}

fn omitted(chosen: &[Product], graph: &PackageGraph) -> BTreeSet<String> {
    let is_in =
        |products: &[Product], package| products.iter().any(|product| product.contains(package, graph));
    // The tests of xtask check the style and the links of all products.
    let packages = graph.keys().filter(|package| *package != env!("CARGO_PKG_NAME"));
    packages.filter(|package| is_in(&Product::ALL, package) && !is_in(chosen, package)).cloned().collect()
}

fn package_graph() -> TaskResult<PackageGraph> {
    let name = |item: &Value| item["name"].as_str().unwrap_or_default().to_owned();
    let is_ours = |dependency: &&Value| dependency["path"].is_string() && dependency["kind"] != "dev";
    let edges = |package: &Value| {
        let dependencies = package["dependencies"].as_array().into_iter().flatten();
        (name(package), dependencies.filter(is_ours).map(name).collect())
    };
    Ok(shell::members("Cargo.toml")?.iter().map(edges).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_product_leaves_out_only_the_packages_of_the_others() {
        let graph = package_graph().unwrap();
        let omits = |product, package: &str| {
            assert!(graph.contains_key(package), "the workspace has no {package}");
            omitted(&[product], &graph).contains(package)
        };
        for (package, expected) in [
            ("seedfast-sim", [false, false, false]),
            ("seedfast-campaign", [false, false, false]),
            ("xtask", [false, false, false]),
            ("example-raft", [false, true, true]),
            ("seedfast-kv", [true, false, true]),
            ("seedfast-kernel", [true, true, false]),
            ("seedfast-host", [true, true, false]),
            ("seedfast", [true, false, false]),
        ] {
            assert_eq!(Product::ALL.map(|product| omits(product, package)), expected, "{package}");
        }
        assert!(omitted(&Product::ALL, &graph).is_empty());
        assert!(
            Product::ALL.iter().flat_map(|product| product.roots()).all(|root| graph.contains_key(*root))
        );
    }
}
