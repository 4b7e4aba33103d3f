//! The modes, hard links and standard streams of Unix.

use std::fs::{File, Metadata, Permissions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

/// The mode of a new file, before the umask applies.
const NEW_FILE: u32 = 0o666;
const GROUP: u32 = 0o070;

pub(super) fn mode_of(file: &Metadata) -> u32 {
    file.mode() & super::ANY_MODE
}

pub(super) fn has_other_names(file: &Metadata) -> bool {
    file.nlink() > 1
}

/// Returns the standard output or error of this process, if a path leads to the same file.
pub(super) fn own_stream(path: &Path) -> Option<File> {
    let target = path.metadata().ok()?;
    let streams = [io::stdout().as_fd().try_clone_to_owned(), io::stderr().as_fd().try_clone_to_owned()];
    let is_target = |own: Metadata| (own.dev(), own.ino()) == (target.dev(), target.ino());
    streams.into_iter().flatten().map(File::from).find(|stream| stream.metadata().is_ok_and(is_target))
}

/// Opens what a path leads to for new contents, and narrows the mode of a regular file to `widest`.
pub(super) fn open(path: &Path, widest: u32) -> io::Result<File> {
    // Opening a redirected stream again would overwrite what was printed to it.
    let file = match own_stream(path) {
        Some(stream) => stream,
        None => File::options().write(true).create(true).truncate(true).mode(NEW_FILE & widest).open(path)?,
    };
    let found = file.metadata()?;
    if found.is_file() && mode_of(&found) & !widest != 0 {
        file.set_permissions(Permissions::from_mode(mode_of(&found) & widest))?;
    }
    Ok(file)
}

/// Creates a file with at most the mode `widest`, which no more users may read than the `former` one.
pub(super) fn create_like(path: &Path, former: Option<&Metadata>, widest: u32) -> io::Result<File> {
    let create = |mode| File::options().write(true).create_new(true).mode(mode & widest).open(path);
    let Some(former) = former else { return create(NEW_FILE) };
    let file = create(super::OWNER_ONLY)?;
    let mut mode = mode_of(former) & widest;
    if fchown(&file, None, Some(former.gid())).is_err() {
        mode &= !GROUP;
    }
    // Some file systems have no modes, and refuse this. The file is then no wider than intended.
    let _ = file.set_permissions(Permissions::from_mode(mode));
    Ok(file)
}
