//! A small file system for each replica, which can be made to hang, slowed down, and filled.
//!
//! The file system is mounted, its root directory is opened, and it is unmounted lazily at once. The open directory
//! keeps it alive, so it is gone when this process ends, for whatever reason. Replicas reach it through `/proc`.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Space for what does not belong to the journal: the file system's metadata, and an identity.
const SLACK: u64 = 24 << 20;
const BLOCK: usize = 4096;

/// A file system for one replica.
pub(crate) struct MountedDisk {
    /// The open root directory, which keeps the file system alive.
    _directory: File,
    path: PathBuf,
    kind: &'static str,
    bytes: u64,
}

/// Keeps a disk hanging or slow until it is dropped.
pub(crate) struct DiskFaultGuard(Child);

impl Drop for DiskFaultGuard {
    fn drop(&mut self) {
        // The shell thaws the file system when its standard input is closed.
        drop(self.0.stdin.take());
        let _ = self.0.wait();
    }
}

impl MountedDisk {
    /// Mounts a file system with room for a journal of `bytes` bytes: ext4 in an image file `name.img` below `near`, or
    /// tmpfs if that fails.
    ///
    /// # Errors
    /// This process is not allowed to mount; the text is one sentence.
    pub(crate) fn mount(near: &Path, name: &str, bytes: u64) -> Result<MountedDisk, String> {
        let at = near.join(name);
        fs::create_dir_all(&at).map_err(|why| format!("{} cannot be created: {why}", at.display()))?;
        let kind = match ext4(&at, bytes + SLACK) {
            Ok(()) => "ext4",
            Err(first) => {
                let size = format!("size={}", bytes + SLACK);
                run(Command::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(&at))
                    .map_err(|second| format!("{first}; {second}"))?;
                "tmpfs"
            }
        };
        let opened = File::open(&at);
        let left = run(Command::new("umount").arg("--lazy").arg(&at));
        let directory = opened.map_err(|why| format!("{}: {why}", at.display()))?;
        left?;
        use std::os::fd::AsRawFd;
        let path = PathBuf::from(format!("/proc/{}/fd/{}", std::process::id(), directory.as_raw_fd()));
        Ok(MountedDisk { _directory: directory, path, kind, bytes: bytes + SLACK })
    }

    /// Returns the path of its root.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns its type.
    pub(crate) fn kind(&self) -> &'static str {
        self.kind
    }

    /// Whether it can be made to hang; tmpfs cannot.
    pub(crate) fn hangs(&self) -> bool {
        self.kind == "ext4"
    }

    /// Blocks all writes, like a hanging disk, until the result is dropped. With a `pause`, pending writes complete
    /// each time that it has passed, so that a write takes up to `pause`.
    ///
    /// # Errors
    /// The shell cannot be started.
    pub(crate) fn freeze(&self, pause: Option<Duration>) -> io::Result<DiskFaultGuard> {
        // A separate process freezes the file system, and thaws it when this one ends: a process that waits for a
        // frozen file system cannot be killed.
        let script = match pause {
            None => "fsfreeze -f . && head -c 1 >/dev/null; fsfreeze -u .".into(),
            Some(pause) => format!(
                "while timeout 0.02 head -c 1 >/dev/null; [ $? = 124 ]; do fsfreeze -f .; sleep {}; fsfreeze -u .; done",
                pause.as_secs_f64()
            ),
        };
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).current_dir(&self.path).stdin(Stdio::piped()).stderr(Stdio::null());
        shell.spawn().map(DiskFaultGuard)
    }

    fn ballast(&self) -> PathBuf {
        self.path.join("ballast")
    }

    /// Fills the remaining space.
    ///
    /// # Errors
    /// An error other than a full disk occurred.
    pub(crate) fn fill(&self) -> io::Result<()> {
        let ballast = self.ballast();
        fs::create_dir_all(&ballast)?;
        // Reserve most of the space without writing it, if the command exists. If a size does not fit, half of it is
        // tried.
        let mut piece = self.bytes;
        while piece >= 1 << 20 {
            let mut reserve = Command::new("fallocate");
            // The result does not matter: less than this size is left afterwards.
            let _ = run(reserve.args(["-l", &piece.to_string()]).arg(ballast.join(piece.to_string())));
            piece /= 2;
        }
        let mut file = OpenOptions::new().create(true).append(true).open(ballast.join("rest"))?;
        for size in [1 << 20, BLOCK, 1024] {
            let zeros = vec![0; size];
            loop {
                match file.write_all(&zeros) {
                    Ok(()) => {}
                    Err(why) if why.kind() == io::ErrorKind::StorageFull => break,
                    Err(why) => return Err(why),
                }
            }
            // A file system with delayed allocation reports only now that there is no space.
            match file.sync_data() {
                Err(why) if why.kind() != io::ErrorKind::StorageFull => return Err(why),
                _ => {}
            }
        }
        Ok(())
    }

    /// Frees this space.
    ///
    /// # Errors
    /// The file cannot be removed.
    pub(crate) fn empty(&self) -> io::Result<()> {
        match fs::remove_dir_all(self.ballast()) {
            Err(why) if why.kind() != io::ErrorKind::NotFound => Err(why),
            _ => Ok(()),
        }
    }
}

fn ext4(at: &Path, bytes: u64) -> Result<(), String> {
    let image = at.with_extension("img");
    let made = File::create(&image).and_then(|file| file.set_len(bytes));
    made.map_err(|why| format!("{} cannot be created: {why}", image.display()))?;
    run(Command::new("mkfs.ext4").args(["-q", "-m", "0", "-b", "1024", "-O", "^has_journal"]).arg(&image))?;
    let mounted = run(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(at));
    // The loop device keeps the image's data.
    let _ = fs::remove_file(&image);
    mounted
}

fn run(command: &mut Command) -> Result<(), String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output().map_err(|why| format!("`{name}`: {why}"))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(format!("`{name}`: {}", String::from_utf8_lossy(&output.stderr).trim())),
    }
}

/// Replaces a file with a sparse copy that has holes instead of zeros, so that writes to it can fail on a full disk.
///
/// # Errors
/// A file operation failed.
pub(crate) fn make_sparse(path: &Path) -> io::Result<()> {
    let sparse = path.with_extension("hollow");
    let (mut from, mut to) = (File::open(path)?, File::create(&sparse)?);
    to.set_len(from.metadata()?.len())?;
    let (mut block, mut at) = (Vec::with_capacity(BLOCK), 0);
    while (&mut from).take(BLOCK as u64).read_to_end(&mut block)? > 0 {
        if block.iter().any(|byte| *byte != 0) {
            to.seek(SeekFrom::Start(at))?;
            to.write_all(&block)?;
        }
        at += block.len() as u64;
        block.clear();
    }
    to.sync_all()?;
    // The space of the original is freed only now. Both fit at the same time, because the copy consists of holes.
    fs::rename(&sparse, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sparse_copy_has_the_same_contents_and_uses_less_space() {
        use std::os::unix::fs::MetadataExt;
        let temporary = tempfile::tempdir().expect("a temporary directory");
        let path = temporary.path().join("hollow");
        let mut bytes = vec![0; 1 << 20];
        bytes[5000] = 7;
        bytes.push(9);
        fs::write(&path, &bytes).expect("it can be written");
        make_sparse(&path).expect("it can be replaced");
        let (read, room) = (fs::read(&path), fs::metadata(&path).map(|found| found.blocks() * 512));
        assert!(read.expect("it can be read") == bytes);
        assert!(room.expect("it exists") < 1 << 18);
    }
}
