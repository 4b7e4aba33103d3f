//! What this machine offers to a cluster.

pub(super) use seedfast_languages::projects::{in_path, nodes_have};

use seedfast_campaign::text::shell_word;
use std::env;
use std::path::Path;

/// Returns the word with which a node starts an installed server. A program of conda brings its environment.
pub(super) fn command_for_nodes(program: &str) -> Option<String> {
    if nodes_have(program) {
        return Some(program.to_owned());
    }
    // A link is not resolved, because Redis acts by the name under which it starts.
    let search_path = env::var_os("PATH").unwrap_or_default();
    let mut files =
        env::split_paths(&search_path).chain(["/usr/sbin".into()]).map(|directory| directory.join(program));
    files.find(|file| file.is_absolute() && file.is_file()).map(|file| shell_word(&file.to_string_lossy()))
}

pub(super) fn container_tool() -> Option<&'static str> {
    ["docker", "podman"].into_iter().find(|tool| in_path(tool).is_some())
}

/// Returns the directory of PostgreSQL's server, which distributions keep out of the `PATH`.
pub(super) fn postgres_directory() -> Option<String> {
    let packaged = (10..40).rev().flat_map(|version| {
        [format!("/usr/lib/postgresql/{version}/bin"), format!("/usr/pgsql-{version}/bin")]
    });
    let own = in_path("initdb").and_then(|file| Some(file.parent()?.to_str()?.to_owned()));
    packaged.chain(own).find(|directory| Path::new(directory).join("initdb").is_file())
}
