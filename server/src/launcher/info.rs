//! The fields of a replica's `INFO`.

use crate::access::RespConnection;
use seedfast_kv::resp::answer::RespValue;
use std::collections::BTreeMap;
use std::time::Instant;

/// The fields by their names. Of several groups, those of the first one have no prefix.
#[derive(Debug, Default)]
pub struct ReplicaInfo(BTreeMap<String, String>);

impl ReplicaInfo {
    /// Asks a replica for a section; `None` if it does not respond in time.
    pub fn ask(connection: &mut RespConnection, section: &str, deadline: Instant) -> Option<Self> {
        let RespValue::Bytes(text) = connection.words(&[b"INFO", section.as_bytes()], deadline).ok()? else {
            return None;
        };
        let field = |line: &str| {
            line.trim_start_matches("group1_")
                .split_once(':')
                .map(|(name, value)| (name.into(), value.into()))
        };
        Some(ReplicaInfo(String::from_utf8_lossy(&text).lines().rev().filter_map(field).collect()))
    }

    /// Returns a field.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns a counter, or 0 if the replica has none of this name.
    pub fn number(&self, name: &str) -> u64 {
        self.text(name).and_then(|text| text.parse().ok()).unwrap_or(0)
    }
}
