//! Properties of the disk below a file: its logical block size, and whether it can make one write durable without
//! flushing its whole cache.
//!
//! It can if it has forced unit access or no volatile cache. A write with `RWF_DSYNC` is then one request to the
//! disk. Otherwise the kernel has to flush after the write, and [`quicker`](super::quicker) measures which thread
//! does that faster.
//!
//! Source: `queue/fua`, `queue/write_cache` and `queue/logical_block_size` in
//! `Documentation/ABI/stable/sysfs-block` of Linux, `fs/iomap/direct-io.c`.

use std::fs::{File, Metadata, read_to_string};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

/// Whether a disk can make one write durable by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Forced {
    Yes,
    No,
    /// There is no disk below, or none is reported: a file system over the network, on several disks, or in another
    /// process.
    Unknown,
}

/// Whether the disk below this file can make one write durable by itself.
pub(super) fn below(file: &File) -> Forced {
    file.metadata().map_or(Forced::Unknown, |about| detect(&place(Path::new("/sys/dev/block"), &about)))
}

/// The logical block size of the disk below this file in bytes, if it is known.
pub(super) fn logical_block(file: &File) -> Option<u32> {
    block_size(&place(Path::new("/sys/dev/block"), &file.metadata().ok()?))
}

fn place(all: &Path, about: &Metadata) -> PathBuf {
    let disk = if about.file_type().is_block_device() { about.rdev() } else { about.dev() } as libc::dev_t;
    all.join(format!("{}:{}", libc::major(disk), libc::minor(disk)))
}

/// Reads a property of the disk in this directory, or of the disk that contains this partition.
fn property(disk: &Path, name: &str) -> Option<String> {
    let queue = [disk.join("queue"), disk.join("../queue")].into_iter().find(|queue| queue.is_dir())?;
    Some(read_to_string(queue.join(name)).ok()?.trim().to_owned())
}

fn block_size(disk: &Path) -> Option<u32> {
    property(disk, "logical_block_size")?.parse().ok().filter(|size: &u32| size.is_power_of_two())
}

fn detect(disk: &Path) -> Forced {
    match (property(disk, "fua").as_deref(), property(disk, "write_cache").as_deref()) {
        (Some("1"), _) | (_, Some("write through")) => Forced::Yes,
        (Some(_), Some(_)) => Forced::No,
        _ => Forced::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{create_dir_all, write};

    #[test]
    fn forced_access_and_no_cache_are_read_from_the_disk_or_from_that_of_its_partition() {
        let temporary = tempfile::tempdir().expect("a temporary directory");
        let root = temporary.path().to_owned();
        let answers = [
            ("0\n", "write back\n", Forced::No),
            ("1\n", "write back\n", Forced::Yes),
            ("0\n", "write through\n", Forced::Yes),
        ];
        for (index, (fua, cache, can)) in answers.into_iter().enumerate() {
            let disk = root.join(index.to_string());
            create_dir_all(disk.join("queue")).expect("a temporary directory");
            create_dir_all(disk.join("partition")).expect("a temporary directory");
            write(disk.join("queue/fua"), fua).expect("a file in it");
            write(disk.join("queue/write_cache"), cache).expect("a file in it");
            assert_eq!((detect(&disk), detect(&disk.join("partition"))), (can, can), "{fua}{cache}");
        }
        assert_eq!(detect(&root.join("no disk")), Forced::Unknown);
    }

    #[test]
    fn the_logical_block_size_is_read_from_the_disk_or_from_that_of_its_partition() {
        let temporary = tempfile::tempdir().expect("a temporary directory");
        let root = temporary.path().to_owned();
        create_dir_all(root.join("queue")).expect("a temporary directory");
        create_dir_all(root.join("partition")).expect("a temporary directory");
        assert_eq!(block_size(&root), None);
        write(root.join("queue/logical_block_size"), "512\n").expect("a file in it");
        assert_eq!((block_size(&root), block_size(&root.join("partition"))), (Some(512), Some(512)));
        assert_eq!(block_size(&root.join("no disk")), None);
    }

    #[test]
    fn a_disk_is_identified_by_its_device_numbers() {
        let about = File::open("/").and_then(|root| root.metadata()).expect("every machine has a root");
        let numbers = format!(
            "{}:{}",
            libc::major(about.dev() as libc::dev_t),
            libc::minor(about.dev() as libc::dev_t)
        );
        assert_eq!(place(Path::new("/sys"), &about), Path::new("/sys").join(numbers));
    }
}
