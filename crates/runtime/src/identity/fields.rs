//! The lines `NAME: VALUE` of files, claims and introductions. A reader skips the names that it does not know.

use crate::id::{MAX_NODES, NodeId, PeerSet};
use crate::journal::DeviceOrigin;
use crate::transport::JournalId;
use core::fmt;

/// Returns what follows the colon in the first line with this name.
pub fn line<'a>(text: &'a str, name: &'a str) -> Option<&'a str> {
    lines(text, name).next()
}

/// Returns that for each line with this name.
pub(super) fn lines<'a>(text: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    text.lines().filter_map(move |line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim_start()))
}

/// Parses a line that may be missing. It returns `None` if the line is malformed.
pub(super) fn optional<T>(
    text: &str,
    name: &str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Option<Option<T>> {
    match line(text, name) {
        Some(value) => parse(value).map(Some),
        None => Some(None),
    }
}

pub(super) fn parse_hex(word: &str) -> Option<u64> {
    u64::from_str_radix(word, 16).ok()
}

/// Parses the id of a node.
pub fn parse_node(word: &str) -> Option<NodeId> {
    word.parse().ok().filter(|number| usize::from(*number) < MAX_NODES).map(NodeId)
}

/// Parses a line of ids, which may be missing.
pub(super) fn parse_nodes(text: &str, name: &str) -> Option<PeerSet> {
    line(text, name).unwrap_or_default().split_whitespace().map(parse_node).collect()
}

/// Writes a line of ids, unless there are none.
pub(super) fn write_nodes(f: &mut fmt::Formatter<'_>, name: &str, nodes: PeerSet) -> fmt::Result {
    if nodes.is_empty() {
        return Ok(());
    }
    write!(f, "{name}:")?;
    nodes.iter().try_for_each(|NodeId(node)| write!(f, " {node}"))?;
    writeln!(f)
}

/// Parses what [`write_journal`] writes.
pub fn parse_journal(word: &str) -> Option<JournalId> {
    let (origin, serial) = match word.strip_prefix('r') {
        Some(serial) => (DeviceOrigin::Replacement, serial),
        None => (DeviceOrigin::Founding, word),
    };
    Some(JournalId { origin, serial: parse_hex(serial)? })
}

/// Writes the serial of a journal, after an `r` if it is a replacement.
///
/// # Errors
/// Those of the formatter.
pub fn write_journal(f: &mut fmt::Formatter<'_>, journal: JournalId) -> fmt::Result {
    match journal.origin {
        DeviceOrigin::Founding => write!(f, "{:016x}", journal.serial),
        DeviceOrigin::Replacement => write!(f, "r{:016x}", journal.serial),
    }
}
