//! How each file system behaves in a power loss.

pub(crate) use crate::file_system::FileSystem;

impl FileSystem {
    /// Returns the type that `statfs` reports.
    pub(crate) fn magic(self) -> i64 {
        match self {
            FileSystem::Posix | FileSystem::Ext4 => libc::EXT4_SUPER_MAGIC,
            FileSystem::Xfs => libc::XFS_SUPER_MAGIC,
            FileSystem::Btrfs => libc::BTRFS_SUPER_MAGIC,
        }
    }
}

/// The changes of names that a sync makes durable, besides those in the directory that is synced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum NamesOnSync {
    #[default]
    None,
    /// Those of the inode and of the directories above it.
    OwnPath,
    /// All up to the last change of the inode's metadata.
    UpToLastChange,
    /// The same for a file, and all for a directory.
    RunningTransaction,
    All,
}

/// The properties in which file systems differ (Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CrashRules {
    pub(crate) names_on_sync: NamesOnSync,
    /// Whether changes of names that were not synced reach the disk in their order.
    pub(crate) orders_names: bool,
    /// Whether truncations and allocations are part of that order.
    pub(crate) orders_lengths: bool,
    /// Whether the write-back of a file begins before a rename by which it replaces another.
    pub(crate) flushes_before_rename: bool,
    /// Whether an append changes the durable length only when its last page is on the disk.
    pub(crate) grows_after_write_back: bool,
    /// Whether every write goes to a new block, so that it needs space and no page is torn.
    pub(crate) copies_on_write: bool,
    /// Whether an append can leave what its blocks held before, as on ext4 with `data=writeback`.
    pub(crate) exposes_stale_data: bool,
}

impl CrashRules {
    pub(crate) const EXT4: Self = CrashRules {
        names_on_sync: NamesOnSync::RunningTransaction,
        orders_names: true,
        orders_lengths: true,
        flushes_before_rename: true,
        grows_after_write_back: false,
        copies_on_write: false,
        exposes_stale_data: false,
    };
    const XFS: Self = CrashRules {
        names_on_sync: NamesOnSync::UpToLastChange,
        flushes_before_rename: false,
        grows_after_write_back: true,
        ..Self::EXT4
    };
    const BTRFS: Self =
        CrashRules { names_on_sync: NamesOnSync::OwnPath, copies_on_write: true, ..Self::XFS };

    pub(crate) fn of(file_system: FileSystem, syncs_names: bool) -> CrashRules {
        let rules = match file_system {
            FileSystem::Posix => CrashRules { exposes_stale_data: true, ..CrashRules::default() },
            FileSystem::Ext4 => CrashRules::EXT4,
            FileSystem::Xfs => CrashRules::XFS,
            FileSystem::Btrfs => CrashRules::BTRFS,
        };
        match syncs_names {
            true => CrashRules {
                names_on_sync: NamesOnSync::All,
                orders_names: true,
                exposes_stale_data: false,
                ..rules
            },
            false => rules,
        }
    }
}

/// Returns what is added to a failure that does not occur on ext4, given the losses that ext4 rules out.
pub(crate) fn stricter_than_ext4(losses: &[String]) -> String {
    const SHOWN: usize = 3;
    let more =
        if losses.len() > SHOWN { format!(" and {} more", losses.len() - SHOWN) } else { String::new() };
    let shown = losses[..losses.len().min(SHOWN)].join("), (");
    format!(
        "; this run holds with `file_system(FileSystem::Ext4)`, which rules out what a power loss did here: ({shown}){more}"
    )
}
