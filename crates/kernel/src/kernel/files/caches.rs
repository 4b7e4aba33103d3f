//! The caches of language runtimes, whose contents no fault damages.
//!
//! Runtimes write them without a sync, and some then fail at every start on a torn one.
//! That is no defect of the user's program, and a deployment compiles them in advance or discards them.

use super::{InodeId, NodeFiles};
use seedfast_languages::starts::is_runtime_cache;

impl NodeFiles {
    /// Makes every write to a new file durable at once, if the file is such a cache. A power loss can still undo its name.
    pub(super) fn protect_runtime_cache(&mut self, inode: InodeId) {
        if self.names.path_of(inode).is_some_and(|path| is_runtime_cache(&path)) {
            self.store.write_through(inode);
        }
    }
}
