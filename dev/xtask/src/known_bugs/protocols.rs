//! The rare bugs of the examples that are protocols: defects of raft-rs, and mutants of CRAQ.

use super::search::BugCampaign;
use crate::{TaskResult, mutants, shell};

/// A scenario of `examples/raft-rs` with that prefix, or the id of a mutant.
pub(super) struct ProtocolBug {
    pub(super) name: &'static str,
    pub(super) breaks: &'static [&'static str],
}

pub(super) static BUGS: [ProtocolBug; 7] = [
    ProtocolBug { name: "raft-rs-batch-append", breaks: &["acknowledged entries are stored"] },
    ProtocolBug { name: "raft-rs-request-snapshot", breaks: &["acknowledged entries are stored"] },
    ProtocolBug { name: "raft-rs-slow-snapshot", breaks: &["panic"] },
    ProtocolBug { name: "raft-rs-slow-entries", breaks: &["panic"] },
    ProtocolBug { name: "craq-expiry-ignores-renewal", breaks: &["leased"] },
    ProtocolBug { name: "craq-dirty-tail-resolves-reads", breaks: &["linearizable"] },
    ProtocolBug {
        name: "craq-older-table-adopted",
        breaks: &["replicated", "leased", "progress", "complete"],
    },
];

impl ProtocolBug {
    pub(super) fn is_called(&self, name: &str) -> bool {
        self.name.starts_with(name) || name == "protocols"
    }

    /// Builds the example, and returns the campaigns of the bug and of its control.
    pub(super) fn build(&self) -> TaskResult<(BugCampaign, BugCampaign)> {
        let Some(scenario) = self.name.strip_prefix("raft-rs-") else {
            let (mutated, original) = mutants::with_and_without(self.name)?;
            return Ok((BugCampaign::new(mutated, "craq"), BugCampaign::new(original, "craq")));
        };
        let target = shell::target().join("raft-rs");
        let mut cargo = shell::cargo();
        cargo.current_dir(shell::root().join("examples/raft-rs")).env("CARGO_TARGET_DIR", &target);
        shell::run(cargo.args(["build", "--quiet", "--locked", "--release"]))?;
        let campaign = |name| BugCampaign::new(shell::command(target.join("release/example-raft-rs")), name);
        Ok((campaign(scenario), campaign("careful")))
    }
}
