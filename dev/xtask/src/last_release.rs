//! The last release: the base of `--changed`, and the server from which `upgrades` begins.

use crate::shell;

pub(crate) const VERSION: &str = "0.2.0";
pub(crate) const COMMIT: &str = "de723a72";

/// Whether the Rust files of a folder are as in the release. In a clone that lacks the commit, none are.
pub(crate) fn has_same_code(folder: &str) -> bool {
    let compare = ["diff", "--quiet", COMMIT, "--", &format!("{folder}/*.rs")];
    shell::text(shell::command("git").args(compare)).is_ok()
}
