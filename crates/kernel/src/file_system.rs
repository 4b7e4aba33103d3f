//! The file systems whose behaviour in a power loss can be simulated.

/// The crash model of the nodes' files. `docs/simulating/files.md` compares them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum FileSystem {
    /// Only what POSIX promises. It includes every state that the other models leave.
    #[default]
    Posix,
    /// ext4 with its default options, `data=ordered` and `auto_da_alloc`.
    Ext4,
    /// XFS.
    Xfs,
    /// btrfs, with copy-on-write.
    Btrfs,
}
