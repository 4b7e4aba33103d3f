//! Environments: directories with a `bin` whose programs run only with the rest of the directory.

use crate::kernel::settings::SYSTEM_PATHS;
use percent_encoding::percent_decode_str;
use seedfast_sim::sorting::SharedSort;
use serde_json::Value;
use std::fs::read_to_string;
use std::path::{Path, PathBuf};

/// What identifies a virtual environment, one of conda, a JDK, and an installation of Node.js or Python.
const MARKERS: [&str; 5] = ["pyvenv.cfg", "conda-meta", "lib/jvm.cfg", "include/node", "bin/python3-config"];

/// Whether every executable sees a path, or a part of it, anyway.
pub(crate) fn is_of_system(path: &Path) -> bool {
    path.parent().is_none() || SYSTEM_PATHS.iter().any(|system| path.starts_with(system))
}

pub(crate) fn is_environment(directory: &Path) -> bool {
    MARKERS.iter().any(|marker| directory.join(marker).exists()) && directory.join("bin").is_dir()
}

/// Returns what a program of the machine needs because it is in an environment.
pub(crate) fn needed_by_program(program: &Path) -> Vec<PathBuf> {
    let top = program.ancestors().nth(2).filter(|top| !is_of_system(top) && is_environment(top));
    top.map_or_else(Vec::new, |top| [needed_by_venv(top), vec![top.to_owned()]].concat())
}

/// Returns the paths that a virtual environment names: its own, which its scripts have in their first line, its Python,
/// and the projects that are installed as editable. Any other directory has none.
pub(crate) fn needed_by_venv(top: &Path) -> Vec<PathBuf> {
    if !top.join("pyvenv.cfg").is_file() {
        return Vec::new();
    }
    let settings = read_to_string(top.join("pyvenv.cfg")).unwrap_or_default();
    let home = settings.lines().find_map(|line| line.strip_prefix("home = "));
    let python = top.join("bin/python");
    let bases = [python.canonicalize().ok(), home.map(|home| Path::new(home).join("python"))];
    let bases = bases.iter().flatten().filter_map(|python| python.ancestors().nth(2));
    let mut needed = Vec::from_iter(bases.filter(|base| is_environment(base)).map(Path::to_owned));
    needed.extend([top.to_owned(), python]);
    for entry in entries(&top.join("lib")).flat_map(|version| entries(&version.join("site-packages"))) {
        match entry.extension().and_then(|extension| extension.to_str()) {
            Some("pth") => {
                needed.extend(read_to_string(entry).unwrap_or_default().lines().map(PathBuf::from))
            }
            Some("dist-info") => needed.extend(editable_project(&entry)),
            _ => {}
        }
    }
    needed.retain(|path| path.is_absolute() && !is_of_system(path) && path.exists());
    needed.shared_sort();
    needed
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Reads the origin of a package (PEP 610).
fn editable_project(metadata: &Path) -> Option<PathBuf> {
    let origin: Value = serde_json::from_str(&read_to_string(metadata.join("direct_url.json")).ok()?).ok()?;
    let path = percent_decode_str(origin["url"].as_str()?.strip_prefix("file://")?).decode_utf8().ok()?;
    (origin["dir_info"]["editable"] == true).then(|| PathBuf::from(&*path))
}
