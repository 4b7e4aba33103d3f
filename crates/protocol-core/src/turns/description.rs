//! What a program states about itself in its first message.

use super::{FactWriter, ReceivedFacts, take_text};
use crate::definition::{ProtocolDefinition, ProtocolSetting};
use seedfast_boundary::codec::{Malformed, Reader, Write};
use std::collections::BTreeMap;

/// Key (block), value (block). A list has blanks between its words, and a statement that is false is left out.
const STATEMENT: u8 = 64;
/// Name (block), default (8), bounds of the simulated range (16), whether it is always drawn (1), whether it is fixed (1).
const SETTING: u8 = 65;

/// The keys of statements. Most are named after the methods of `Protocol`.
pub(crate) mod key {
    pub(crate) const NAME: &str = "name";
    /// The number of nodes of each type.
    pub(crate) const NODES: &str = "nodes";
    /// As in the file of `check_types`.
    pub(crate) const SHAPES: &str = "shapes";
    pub(crate) const ORDERED_LINKS: &str = "ordered_links";
    pub(crate) const CHANGES_MEMBERS: &str = "changes_members";
    pub(crate) const RECOVERS_LOST_DATA: &str = "recovers_lost_data";
    /// Its own seeds notice caught panics. A deployed build of 0.1.7 may lack it.
    pub(crate) const JUDGES_CAUGHT_PANICS: &str = "judges_caught_panics";
    /// Its own seeds require its nodes to end ready.
    pub(crate) const JUDGES_READINESS: &str = "judges_readiness";
    pub(crate) const ALLOW_CAUGHT_PANICS: &str = "allow_caught_panics";
    // Only a build with `sim` has the others.
    /// Variants of `FaultFamily`. Every build with `sim` has it.
    pub(crate) const FAULTS: &str = "faults";
    pub(crate) const SIZES: &str = "sizes";
    /// Variants of `LastingFault`.
    pub(crate) const TOLERATES: &str = "tolerates";
    /// This and the next are a number, or `minority`.
    pub(crate) const TOLERATED_NODES: &str = "tolerated_nodes";
    pub(crate) const MAX_DOWN: &str = "max_down";
    pub(crate) const SAFE_WITH_ANY_TIMING: &str = "safe_with_any_timing";
    pub(crate) const SMALLEST_MESSAGE_LIMIT: &str = "smallest_message_limit";
    pub(crate) const SMALLEST_DEVICE: &str = "smallest_device";
}

/// The statements and the settings of one build.
#[derive(Clone, Default)]
pub struct BuildDescription {
    statements: BTreeMap<String, String>,
    pub(crate) settings: BTreeMap<String, ProtocolSetting>,
}

impl BuildDescription {
    /// Describes what every build has. It starts one node of each type, to find the shapes of its log.
    pub(crate) fn of(definition: &ProtocolDefinition) -> Self {
        let mut description = BuildDescription::default();
        description.set(key::NAME, [definition.name]);
        description.set(key::NODES, definition.groups.iter().map(|group| group.count));
        description.set(key::SHAPES, [crate::types::all_shapes(definition)]);
        description.set_flag(key::ORDERED_LINKS, definition.messaging.is_ordered);
        description.set_flag(key::CHANGES_MEMBERS, definition.changes_members);
        description.set_flag(key::RECOVERS_LOST_DATA, definition.recovers_lost_data);
        description.set_flag(key::JUDGES_CAUGHT_PANICS, true);
        description.set_flag(key::ALLOW_CAUGHT_PANICS, definition.allows_caught_panics);
        description.set_flag(key::JUDGES_READINESS, !definition.allows_unready_members);
        for (name, setting) in &definition.settings {
            description.settings.insert((*name).to_owned(), setting.clone());
        }
        description
    }

    pub(crate) fn set(&mut self, key: &str, words: impl IntoIterator<Item: ToString>) {
        let words: Vec<String> = words.into_iter().map(|word| word.to_string()).collect();
        self.statements.insert(key.to_owned(), words.join(" "));
    }

    pub(crate) fn set_flag(&mut self, key: &str, is_true: bool) {
        if is_true {
            self.set(key, [""]);
        }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.statements.get(key).map(String::as_str)
    }

    pub(crate) fn has(&self, key: &str) -> bool {
        self.statements.contains_key(key)
    }

    pub(crate) fn write(&self, message: &mut FactWriter) {
        for (key, value) in &self.statements {
            message.add(STATEMENT, |bytes| {
                bytes.block(key.as_bytes());
                bytes.block(value.as_bytes());
            });
        }
        for (name, setting) in &self.settings {
            message.add(SETTING, |bytes| {
                bytes.block(name.as_bytes());
                bytes.u64(setting.default);
                bytes.u64(*setting.simulated.start());
                bytes.u64(*setting.simulated.end());
                bytes.u8(setting.is_always_drawn.into());
                bytes.u8(setting.is_fixed.into());
            });
        }
    }

    pub(crate) fn read(facts: &ReceivedFacts) -> Result<Self, Malformed> {
        let mut description = BuildDescription::default();
        for (tag, fact) in facts {
            let reader = &mut Reader::new(fact);
            match *tag {
                STATEMENT => _ = description.statements.insert(take_text(reader)?, take_text(reader)?),
                SETTING => {
                    let name = take_text(reader)?;
                    let default = reader.u64()?;
                    let simulated = reader.u64()?..=reader.u64()?;
                    if simulated.is_empty() {
                        return Err(Malformed);
                    }
                    let is_always_drawn = reader.u8()? != 0;
                    let is_fixed = reader.u8()? != 0;
                    description
                        .settings
                        .insert(name, ProtocolSetting { default, simulated, is_always_drawn, is_fixed });
                }
                _ => {}
            }
        }
        Ok(description)
    }
}
