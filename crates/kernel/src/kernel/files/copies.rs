//! Follows the files that were copied to a node from a project, so that a bundle keeps only those that its run has read.

use super::inodes::InodeKind;
use super::{InodeId, NodeFiles};
use crate::kernel::base::ObjectId;
use crate::platform::{FileContents, FileOrigin, PathAspect, machine_files};
use seedfast_sim::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The first contents of such files. They go by inode, because a program may rename or link one before it reads it.
#[derive(Default)]
pub(super) struct ProjectCopies(BTreeMap<InodeId, Arc<FileContents>>);

impl ProjectCopies {
    pub(super) fn add(&mut self, inode: InodeId, contents: &Arc<FileContents>) {
        if contents.origin.is_some() {
            self.0.insert(inode, contents.clone());
        }
    }

    pub(super) fn origin(&self, inode: InodeId) -> Option<&FileOrigin> {
        self.0.get(&inode)?.origin.as_ref()
    }

    /// Records that the run depends on the contents of a file.
    pub(super) fn note_read(&self, inode: InodeId) {
        if let Some(origin) = self.origin(inode) {
            let aspect = if origin.is_stand_in { PathAspect::StandIn } else { PathAspect::Copy };
            machine_files::record(aspect, origin.path.as_ref());
        }
    }

    /// Records that the run depends on where a file has zeros. A stand-in has none, so it can replace any text.
    pub(super) fn note_search_for_zeros(&self, inode: InodeId) {
        if self.0.get(&inode).is_some_and(|contents| contents.contains(&0)) {
            self.note_read(inode);
        }
    }
}

impl NodeFiles {
    /// Whether reports must not show the data of an open file: a private copy, or any file of the machine.
    pub(in crate::kernel) fn is_private(&self, object: ObjectId) -> bool {
        self.inode_of_object(object).is_some_and(|inode| match &self.inode(inode).kind {
            InodeKind::Real(file) => !file.is_of_root,
            _ if self.is_shared_from_machine(inode) || self.is_supplied_bytecode(inode) => true,
            _ => self
                .machine
                .copies
                .origin(inode)
                .is_some_and(|origin| origin.is_private.load(Ordering::Relaxed)),
        })
    }
}
