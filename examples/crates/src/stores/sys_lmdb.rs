//! The one call of heed that is not safe, because it maps a file.

pub(super) fn open(directory: &std::path::Path) -> heed::Result<heed::Env> {
    // SAFETY: only LMDB changes the files.
    unsafe { heed::EnvOpenOptions::new().map_size(1 << 30).open(directory) }
}
