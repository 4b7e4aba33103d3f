//! Changed copies of the tree: each is built once for every state of the tree, and its binary is cached.

use crate::campaign::{BUILD_FAST, Binary, Flavour, SimulatorProgram};
use crate::{TaskError, TaskResult, cannot, shell};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher as _;
use std::path::{Path, PathBuf};
use twox_hash::XxHash3_64;

/// The directory with the changes themselves, which copies do not contain.
const CHANGES: &str = "dev/components/mutants";
/// The directory of this program: a member of the workspace, but not part of any binary with mutants.
const XTASK: &str = "dev/xtask";

/// The text of each file in which a copy differs from the working tree, by its path.
pub(crate) type ChangedFiles = BTreeMap<String, String>;

/// The files of the working tree, and a hash of those that the binary consists of.
pub(crate) struct Copies {
    files: BTreeSet<PathBuf>,
    state: XxHash3_64,
    /// The options of cargo that change the release profile.
    profile: &'static [&'static str],
}

impl Copies {
    /// Lists and hashes the working tree.
    pub(crate) fn of_the_tree() -> TaskResult<Self> {
        let listed = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
        let listed = shell::text(shell::command("git").args(listed))?;
        let wanted = |name: &PathBuf| !name.starts_with(CHANGES) && shell::root().join(name).is_file();
        let files: BTreeSet<PathBuf> = listed.split('\0').map(PathBuf::from).filter(wanted).collect();
        let mut state = XxHash3_64::new();
        for name in files.iter().filter(|name| is_built(name)) {
            let bytes = std::fs::read(shell::root().join(name)).map_err(|error| {
                TaskError::Cannot(format!("{} cannot be read: {error}", shell::name(name)))
            })?;
            state.write(name.to_string_lossy().as_bytes());
            state.write(&bytes.len().to_le_bytes());
            state.write(&bytes);
        }
        Ok(Copies { files, state, profile: &BUILD_FAST })
    }

    /// Builds like the shipped command, which takes minutes longer and runs campaigns much faster.
    pub(crate) fn optimised(mut self) -> Self {
        self.state.write(b"optimised");
        Copies { profile: &[], ..self }
    }

    /// The hash of the tree with the `changed` files.
    pub(crate) fn state(&self, changed: &ChangedFiles) -> u64 {
        let mut state = self.state.clone();
        changed.iter().flat_map(|(name, text)| [name, text]).for_each(|text| state.write(text.as_bytes()));
        state.finish()
    }

    /// Builds a copy of the tree with the `changed` files, unless the binary of the same sources is cached. All copies
    /// share one directory and one incremental build.
    pub(crate) fn build(
        &self,
        name: &str,
        program: SimulatorProgram,
        flavour: Flavour,
        changed: &ChangedFiles,
    ) -> TaskResult<Binary> {
        let kept = shell::target().join("bugs/kept");
        let known = format!("{name}-{}-", flavour.name());
        let path = kept.join(format!("{known}{:016x}", self.state(changed)));
        if path.is_file() {
            return Ok(Binary { path });
        }
        let (tree, target) = (shell::target().join("bugs/tree"), shell::target().join("bugs/target"));
        self.sync(&tree, changed)?;
        let built = flavour.build(program, &tree, &target, self.profile)?;
        let moved = std::fs::create_dir_all(&kept).and_then(|()| {
            for old in std::fs::read_dir(&kept)? {
                let old = old?;
                // Remove binaries of earlier states of the tree. Only the state may follow the prefix: if there is
                // more, the binary has another flavour whose name begins alike (`release`,
                // `release-without-contracts`).
                let name = old.file_name();
                if name.to_string_lossy().strip_prefix(&known).is_some_and(|state| !state.contains('-')) {
                    std::fs::remove_file(old.path())?;
                }
            }
            std::fs::rename(&built.path, &path)
        });
        match moved {
            Ok(()) => Ok(Binary { path }),
            Err(error) => cannot(format!("{} cannot be kept: {error}", shell::name(&path))),
        }
    }

    /// Makes `tree` equal to the working tree with the `changed` files. It writes only files that differ, so that little
    /// is rebuilt.
    pub(crate) fn sync(&self, tree: &Path, changed: &ChangedFiles) -> TaskResult {
        let copied = std::fs::create_dir_all(tree).and_then(|()| {
            remove_others(tree, tree, &self.files)?;
            for name in &self.files {
                let from = match changed.get(name.to_string_lossy().as_ref()) {
                    Some(text) => text.clone().into_bytes(),
                    None => std::fs::read(shell::root().join(name))?,
                };
                let to = tree.join(name);
                if std::fs::read(&to).ok().as_ref() != Some(&from) {
                    std::fs::create_dir_all(to.parent().expect("it has one"))?;
                    std::fs::write(to, from)?;
                }
            }
            Ok(())
        });
        copied.map_err(|error| TaskError::Cannot(format!("{} cannot be updated: {error}", shell::name(tree))))
    }
}

/// Whether the binary may depend on this file. Documentation is not part of its sources.
fn is_built(name: &Path) -> bool {
    name.extension().is_none_or(|extension| extension != "md") && !name.starts_with(XTASK)
}

fn remove_others(tree: &Path, directory: &Path, wanted: &BTreeSet<PathBuf>) -> std::io::Result<()> {
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            remove_others(tree, &path, wanted)?;
        } else if !wanted.contains(path.strip_prefix(tree).expect("it lies in it")) {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}
