//! Keeps the [fixed settings](crate::Protocol::fixed_setting) equal at all starts of a node, and on all nodes.
//!
//! The file `settings` of a data directory has their values (`protocol/tests/fixtures/settings-1`), and a node sends the
//! same lines to its peers with its shapes. Earlier releases ignore both. A directory without a value takes the first.

use super::data::replace_file;
use crate::definition::ProtocolDefinition;
use seedfast_node::exit_error::ExitError;
use seedfast_node::identity::{IdentityFormat, UnusableIdentity, with_checksum};
use std::collections::BTreeMap;
use std::path::Path;
use std::{fmt, fs, io};
use tracing::warn;

pub(super) const FILE: &str = "settings";
const FORMAT: IdentityFormat =
    IdentityFormat { title: "seedfast settings", owner: "this program", newest: 1 };
/// Among shapes, a line that begins like this is a comment.
const PREFIX: &str = "# fixed: ";

/// The values by their names, which are escaped so that each fits on a line.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct FixedValues(BTreeMap<String, u64>);

impl FixedValues {
    /// Selects the fixed ones among the values of all settings.
    pub(super) fn of(definition: &ProtocolDefinition, values: &BTreeMap<String, u64>) -> Self {
        let fixed = definition.settings.iter().filter(|(_, setting)| setting.is_fixed);
        Self::from_pairs(fixed.map(|(name, _)| (name.escape_debug().to_string(), values[*name])))
    }

    /// Reads its lines, and skips all others.
    fn parse(text: &str) -> Self {
        let entry = |line: &str| {
            let (name, value) = line.strip_prefix(PREFIX)?.rsplit_once('=')?;
            Some((name.to_owned(), value.parse().ok()?))
        };
        Self::from_pairs(text.lines().filter_map(entry))
    }

    fn from_pairs(pairs: impl Iterator<Item = (String, u64)>) -> Self {
        // Collecting would sort, and users' sorts of such pairs would link to the unoptimised code of this crate.
        let mut values = BTreeMap::new();
        values.extend(pairs);
        FixedValues(values)
    }

    /// Returns the name and both values of a setting in which the two differ.
    fn difference(&self, other: &Self) -> Option<(&str, u64, u64)> {
        let mut shared =
            self.0.iter().filter_map(|(name, own)| Some((name.as_str(), *own, *other.0.get(name)?)));
        shared.find(|(_, own, theirs)| own != theirs)
    }

    /// Checks what a peer has announced. The error is a sentence without its subject.
    pub(super) fn check_peer(&self, announcement: &str) -> Result<(), String> {
        match self.difference(&Self::parse(announcement)) {
            None => Ok(()),
            Some((name, own, theirs)) => Err(format!(
                "has the fixed setting {name}={theirs}, and this node has {own}: give all nodes the same --set, \
                 and delete the file `{FILE}` of the new one that is wrong"
            )),
        }
    }

    /// Checks a data directory without changing it, and returns what it has stored.
    pub(super) fn check_stored(&self, data: &Path) -> Result<Self, ExitError> {
        let path = data.join(FILE);
        let stored = match fs::read(&path) {
            Ok(bytes) => Self::decode(&bytes),
            Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(why) => return Err(ExitError::unreadable(&path, &why)),
        };
        let stored = stored.map_err(|why| ExitError::usage(format!("{} {why}", path.display())))?;
        match self.difference(&stored) {
            None => Ok(stored),
            Some((name, given, former)) => Err(ExitError::usage(format!(
                "{} has run with {name}={former}, and that setting is fixed, so it cannot become {given}: start it with \
                 --set {name}={former}, or delete its file `{FILE}` if its data and the other nodes have {given}",
                data.display()
            ))),
        }
    }

    /// Stores the values if they are new. The caller holds the lock of the journal, so this check is the final one.
    pub(super) fn store(&self, data: &Path) -> Result<(), ExitError> {
        // A build without the declaration leaves the file alone, so it still protects the data after a rollback.
        let stored = self.check_stored(data)?;
        let mut updated = stored.clone();
        updated.0.extend(self.0.clone());
        if updated != stored
            && let Err(why) = replace_file(data, FILE, &updated.encode())
        {
            // The journal is preallocated, so the node can still serve on a full file system.
            warn!(
                "the file `{FILE}` cannot be written ({why}), so the next start cannot check its fixed settings"
            );
        }
        Ok(())
    }

    fn encode(&self) -> String {
        with_checksum(format!("{}\nformat: {}\n{self}", FORMAT.title, FORMAT.newest))
    }

    fn decode(bytes: &[u8]) -> Result<Self, String> {
        match FORMAT.verify(bytes) {
            Ok(body) => Ok(Self::parse(&body)),
            Err(newer @ UnusableIdentity::Newer(..)) => Err(newer.to_string()),
            Err(_) => {
                Err("is damaged or was edited: note the values that it still shows, delete it, and start \
                           with the --set values that wrote this data"
                    .into())
            }
        }
    }
}

impl fmt::Display for FixedValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(name, value)| writeln!(f, "{PREFIX}{name}={value}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_1_is_pinned_and_a_damaged_or_newer_file_is_refused() {
        let text = include_str!("../../tests/fixtures/settings-1");
        let settings = FixedValues([("factor".to_owned(), 2)].into());
        assert_eq!(settings.encode(), text);
        assert_eq!(FixedValues::decode(text.as_bytes()), Ok(settings));
        for (old, new, part) in [("=2", "=3", "damaged"), ("format: 1", "format: 2", "newer")] {
            assert!(FixedValues::decode(text.replace(old, new).as_bytes()).unwrap_err().contains(part));
        }
    }
}
