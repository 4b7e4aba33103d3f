//! What a project has installed beside its sources: environments and `node_modules`. A program finds them at the same
//! relative path as on the machine, and their commands in its `PATH`.

use super::commands::words_of;
use super::secrets::examine_mount;
use super::values::{ParseResult, TomlEntry, in_order};
use crate::Cluster;
use crate::cluster::file::source::ScenarioSource;
use crate::cluster::spec::environments::{is_environment, is_of_system};
use crate::kernel::settings::container::MountBoundary;
use seedfast_containers::compose::join_path;
use seedfast_sim::sorting::SharedSort;
use std::path::{Path, PathBuf};

const NODE_MODULES: &str = "node_modules";
const SHELL_SEPARATORS: [char; 12] = [' ', '\t', '\n', ';', '&', '|', '(', ')', '"', '\'', '=', ':'];

/// Whether a tool has filled a directory, as Cargo does `target`.
pub(super) fn is_installed(directory: &Path) -> bool {
    directory.ends_with(NODE_MODULES) || is_environment(directory) || directory.join("CACHEDIR.TAG").exists()
}

/// Adds a list of paths, or a table from the paths on a node to those of the machine.
pub(super) fn machine_paths(
    mut cluster: Cluster,
    entry: TomlEntry<'_>,
    source: &mut ScenarioSource,
) -> ParseResult<Cluster> {
    let table = entry.value.as_table().map(in_order);
    for path in table.clone().unwrap_or_else(|| entry.elements()) {
        let on_node = if table.is_some() { path.key } else { path.text()? };
        let on_machine = source.directory().join(path.text()?);
        let found = on_machine.canonicalize();
        let found = found.map_err(|_| path.mistake(format!("{} does not exist", on_machine.display())))?;
        examine_mount(path.text()?, source);
        if on_node.starts_with('/') {
            cluster = cluster.machine_path_at(found, on_node);
        } else {
            cluster.executables.project_paths.push((on_node.to_owned(), path.text()?.to_owned()));
        }
    }
    Ok(cluster)
}

/// Gives the program that was added last the `directories` of its `files`, the relative machine paths, and the
/// environments that its commands name. Each has its path on the node and on the machine.
pub(super) fn install(
    mut cluster: Cluster,
    program: TomlEntry<'_>,
    mut directories: Vec<(String, String)>,
    source: &mut ScenarioSource,
) -> ParseResult<Cluster> {
    let has_image = cluster.last().container.image.is_some();
    let start = cluster.last().directory().display().to_string();
    if !has_image {
        let mut named = named_environments(program, source.directory())?;
        let is_script =
            |path: &str| [".js", ".mjs", ".cjs", ".ts", "package.json"].iter().any(|end| path.ends_with(end));
        let stated = Vec::from_iter(
            cluster.executables.moved_paths.iter().filter(|moved| moved.on_node.is_absolute()),
        );
        let is_unseen = |modules: PathBuf| stated.iter().all(|moved| !modules.starts_with(&moved.on_machine));
        let lacks_modules = source.directory().join(NODE_MODULES).canonicalize().is_ok_and(is_unseen);
        let mut taken = Vec::from_iter(stated.iter().map(|moved| moved.on_node.display().to_string()));
        if lacks_modules && cluster.last().files.iter().any(|(path, _)| is_script(path)) {
            named.push(NODE_MODULES.to_owned());
        }
        for path in named.extract_if(.., |path| path.starts_with('/')) {
            cluster = cluster.machine_path(path);
        }
        directories.extend(cluster.executables.project_paths.clone());
        // What is stated for a path goes before what a command implies.
        taken.extend(directories.iter().map(|(to, _)| join_path(&start, to)));
        let mounts = program.get("mounts").map_or(Ok(Vec::new()), |mounts| mounts.entries(""))?;
        taken.extend(mounts.iter().map(|mount| join_path("/", mount.key)));
        named.retain(|path| !taken.contains(&join_path(&start, path)));
        directories.splice(0..0, named.into_iter().map(|path| (path.clone(), path)));
    }
    let mut search_path = Vec::new();
    for (to, from) in directories {
        let on_node = join_path(&start, &to);
        let on_machine = source.directory().join(&from);
        if to.starts_with("..") && is_of_system(on_node.as_ref()) {
            return Err(program.mistake(format!(
                "`{to}` would hide {on_node}, and needs an absolute path on the nodes: write machine_paths = {{ \"/opt/NAME\" = {from:?} }}"
            )));
        }
        examine_mount(&from, source);
        cluster = cluster.mount(&on_machine, &on_node);
        if let Some(spec) = cluster.last().container.mount_at(&on_node) {
            spec.mount.boundary = MountBoundary::Invisible;
        }
        for below in [".", ".venv", "venv", NODE_MODULES].into_iter().filter(|_| !has_image) {
            let found = on_machine.join(below);
            if is_environment(&found) {
                search_path.push(join_path(&on_node, &format!("{below}/bin")));
                // Its scripts and libraries contain the path at which it was created.
                cluster = cluster.machine_path(found);
            } else if found.ends_with(NODE_MODULES) && found.is_dir() {
                search_path.push(join_path(&on_node, &format!("{below}/.bin")));
            }
        }
    }
    if search_path.is_empty() {
        return Ok(cluster);
    }
    // An editable package shows the whole project.
    examine_mount(".", source);
    // The project's own environment goes before those of tools, such as `.tox/py312`.
    search_path.shared_sort_by_key(|directory| directory.matches('/').count());
    Ok(cluster.env("PATH", search_path.join(":") + ":$PATH"))
}

/// Returns the environments that occur in the commands and variables of a program, as in `. .venv/bin/activate`.
fn named_environments(program: TomlEntry<'_>, project: &Path) -> ParseResult<Vec<String>> {
    let commands = ["command", "entrypoint", "setup", "audit", "upgrade"].map(|key| program.get(key));
    let mut texts = Vec::new();
    for command in
        commands.into_iter().flatten().chain(program.get("ready").and_then(|ready| ready.get("command")))
    {
        texts.extend(words_of(command)?);
    }
    texts.extend(program.get("env").and_then(|env| env.get("PATH")?.word().ok()));
    let mut found = Vec::new();
    for word in texts.iter().flat_map(|text| text.split(SHELL_SEPARATORS).chain([text.as_str()])) {
        let modules = word.find("node_modules/").map(|at| &word[..at + NODE_MODULES.len()]);
        let Some(top) = modules.or(word.rsplit_once("/bin").map(|(top, _)| top)) else { continue };
        let path = project.join(top);
        let is_found = if modules.is_some() { path.is_dir() } else { is_environment(&path) };
        if is_found && !is_of_system(top.as_ref()) && !found.iter().any(|known| known == top) {
            found.push(top.to_owned());
        }
    }
    Ok(found)
}
