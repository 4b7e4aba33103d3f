//! How each file system behaves in a power loss.

pub use crate::file_system::FileSystem;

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
pub struct CrashRules {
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

    pub fn of(file_system: FileSystem, syncs_names: bool) -> CrashRules {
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

/// Adds a remark to a failure that does not occur on ext4, given the losses that ext4 rules out.
pub fn remark_on_ext4(what: &mut String, losses: &[String]) {
    let Some((first, others)) = losses.split_first() else { return };
    let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    // After quoted output, the remark must not look like the end of the program's last line.
    let separator = if what.contains('\n') { "\n    " } else { "; " };
    *what += &format!(
        "{separator}a power loss did this: ({first}){more}. The run holds with `file_system = \"ext4\"` \
         (in Rust, `FileSystem::Ext4`), but other seeds may fail there too"
    );
}

#[cfg(test)]
mod tests {
    use super::remark_on_ext4;

    #[test]
    fn the_remark_on_ext4_names_the_first_loss_apart_from_quoted_output() {
        let remarked = |what: &str| {
            let mut what = what.to_owned();
            remark_on_ext4(&mut what, &["undid a".to_owned(), "undid b".to_owned()]);
            what
        };
        assert!(remarked("lost").starts_with("lost; a power loss did this: (undid a) and 1 more."));
        assert!(remarked("its output:\n| bye").contains("bye\n    a power loss"));
    }
}
