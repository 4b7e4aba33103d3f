//! Recognises a data directory that holds no promise, vote or snapshot.

use crate::identity::{DirectoryIdentity, journal};
use seedfast_core::journal::layout::COPY_MAX;
use seedfast_core::journal::survey;
use seedfast_core::{Geometry, Range};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Whether no group has ever written a record or a snapshot. A journal that cannot be read is not blank.
pub(crate) fn is_blank(identity: &DirectoryIdentity, data: &Path) -> bool {
    let Ok(file) = File::open(journal(data)) else { return false };
    identity.journals().all(|(_, range)| is_group_blank(&file, range) == Some(true))
}

fn is_group_blank(file: &File, range: Range) -> Option<bool> {
    let read = |at: u64, length: u64| {
        let mut bytes = vec![0; length as usize];
        file.read_exact_at(&mut bytes, range.at + at).ok().map(|()| bytes)
    };
    // These are the weakest demands, which the layout of any device meets.
    let geometry = Geometry { atomic: 64, alignment: 1, ..Geometry::disk(range.length) };
    let metadata = survey::metadata(&read(0, 2 * COPY_MAX)?, &[], &geometry).ok()?;
    // The file is created with zeros, and the first record lies at the beginning of the log.
    let first = read(metadata.layout.log_range().at, metadata.layout.unit)?;
    let is_new = metadata.snapshot.is_none() && metadata.promised == 0 && metadata.head.number == 1;
    Some(is_new && first.iter().all(|byte| *byte == 0))
}
