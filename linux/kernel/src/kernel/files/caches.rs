//! The caches of language runtimes, whose contents no fault damages.
//!
//! Runtimes write them without a sync, and some then fail at every start on a torn one: CPython stops with "bad marshal
//! data". That is no defect of the user's program, and a deployment compiles them in advance or discards them.

use super::{InodeId, NodeFiles};

/// The beginnings of the names of the directories that hold such caches.
const DIRECTORIES: [&str; 7] = [
    "__pycache__",
    ".pytest_cache",
    "hsperfdata_",
    "node-compile-cache",
    "v8-compile-cache",
    "bootsnap",
    "jest_",
];

fn is_runtime_cache(path: &str) -> bool {
    let Some((directory, name)) = path.rsplit_once('/') else { return false };
    // With `PYTHONPYCACHEPREFIX` the directory has any name. CPython writes `NAME.pyc.NUMBER`, and renames that.
    let is_bytecode = name.split('.').skip(1).any(|extension| extension == "pyc");
    is_bytecode || directory.split('/').any(|name| DIRECTORIES.iter().any(|cache| name.starts_with(cache)))
}

impl NodeFiles {
    /// Makes every write to a new file durable at once, if the file is such a cache. A power loss can still undo its name.
    pub(super) fn protect_runtime_cache(&mut self, inode: InodeId) {
        if self.names.path_of(inode).is_some_and(|path| is_runtime_cache(&path)) {
            self.store.write_through(inode);
        }
    }
}
