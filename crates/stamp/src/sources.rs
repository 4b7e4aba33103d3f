//! Finds and hashes the sources of a crate, and of all crates of the workspace that it depends on.
//!
//! It reads manifests line by line, because every user's first build would wait for a parser of TOML. So a dependency on
//! one of our crates has to stand on one line. A test compares the result with cargo's.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Component, Path, PathBuf};

/// Rust, manifests, and the tables and scripts that our crates include.
const EXTENSIONS: [&str; 5] = ["rs", "toml", "txt", "py", "js"];

/// The sources that can change what a crate does.
pub(crate) struct CrateSources {
    /// The root of the workspace, or the folder of a package.
    pub(crate) root: PathBuf,
    /// Whether cargo has packaged or vendored the crate. Its manifest then names the versions of the other crates, and
    /// what lies around it is not ours.
    pub(crate) is_packaged: bool,
    /// Files and directories, relative to `root`.
    pub(crate) paths: BTreeSet<PathBuf>,
}

impl CrateSources {
    /// Finds the sources of the crate in the folder `package`. Optional dependencies count in every build, so that
    /// features do not change a stamp.
    pub(crate) fn of(package: &Path) -> Self {
        // Cargo resolves inherited keys in the manifests that it writes.
        let inherits = manifest(package).lines().any(|line| line == "version.workspace = true");
        let is_workspace = |folder: &&Path| manifest(folder).lines().any(|line| line == "[workspace]");
        let workspace = package.ancestors().find(is_workspace).filter(|_| inherits);
        let root = workspace.unwrap_or(package);
        let mut paths = BTreeSet::new();
        let mut pending = vec![package.strip_prefix(root).expect("it lies above").to_owned()];
        while let Some(folder) = pending.pop() {
            paths.insert(folder.join("src"));
            if paths.insert(folder.join("Cargo.toml")) && workspace.is_some() {
                pending.extend(dependencies(root, &folder));
            }
        }
        CrateSources { root: root.to_owned(), is_packaged: workspace.is_none(), paths }
    }

    /// Hashes the names and the contents of the files. The place of `root` does not matter.
    pub(crate) fn hash(&self) -> String {
        let mut files = BTreeSet::new();
        for path in &self.paths {
            collect(&self.root.join(path), &mut files);
        }
        fnv(files.iter().flat_map(|file| {
            let name = file.strip_prefix(&self.root).unwrap_or(file).to_string_lossy().replace('\\', "/");
            [name.into_bytes(), fs::read(file).unwrap_or_default()]
        }))
    }
}

fn manifest(folder: &Path) -> String {
    fs::read_to_string(folder.join("Cargo.toml")).unwrap_or_default()
}

/// Returns the folders of the crates that the crate in `folder` links, except in its tests. All are relative to `root`.
fn dependencies(root: &Path, folder: &Path) -> Vec<PathBuf> {
    let workspace = manifest(root);
    let inherited = |name: &str| {
        let (_, line) = dependency_lines(&workspace).find(|(listed, _)| *listed == name)?;
        path_in(line).map(PathBuf::from)
    };
    let folder_of = |(name, line)| match path_in(line) {
        Some(path) => Some(joined(folder, path)),
        None => inherited(name).filter(|_| line.contains("workspace = true")),
    };
    dependency_lines(&manifest(&root.join(folder))).filter_map(folder_of).collect()
}

/// Returns the name and the line of each entry in `[dependencies]`, also in that of a target or of the workspace.
fn dependency_lines(manifest: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut is_in_table = false;
    manifest.lines().filter_map(move |line| {
        if line.starts_with('[') {
            is_in_table = line == "[dependencies]" || line.ends_with(".dependencies]");
            return None;
        }
        let (name, _) = line.split_once([' ', '.'])?;
        (is_in_table && !line.starts_with('#')).then_some((name, line))
    })
}

fn path_in(line: &str) -> Option<&str> {
    line.split_once("path = \"")?.1.split('"').next()
}

/// Joins two paths without `..`, so that each crate has one name.
fn joined(folder: &Path, relative: &str) -> PathBuf {
    let mut path = folder.to_owned();
    for component in Path::new(relative).components() {
        match component {
            Component::ParentDir => _ = path.pop(),
            other => path.push(other),
        }
    }
    path
}

/// Adds all sources at or below `path` to `files`.
fn collect(path: &Path, files: &mut BTreeSet<PathBuf>) {
    if !path.is_file() {
        fs::read_dir(path).into_iter().flatten().flatten().for_each(|entry| collect(&entry.path(), files));
    } else if path.extension().is_some_and(|extension| EXTENSIONS.iter().any(|known| extension == *known)) {
        files.insert(path.to_owned());
    }
}

/// Hashes the parts, each with its length, by FNV-1a with 64 bits. It distinguishes builds and is not cryptographic.
pub(crate) fn fnv(parts: impl IntoIterator<Item = Vec<u8>>) -> String {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for part in parts {
        for byte in (part.len() as u64).to_le_bytes().iter().chain(&part) {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }
    format!("{hash:016x}")
}
