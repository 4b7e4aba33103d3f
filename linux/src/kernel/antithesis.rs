//! Assertions of the crate `antithesis_sdk`. Outside of Antithesis it writes them as lines of JSON, to the file that
//! the variable `ANTITHESIS_SDK_LOCAL_OUTPUT` names.

use crate::platform::portable;
use serde::Deserialize;

#[derive(Deserialize)]
struct AssertionLine {
    antithesis_assert: SdkAssertion,
}

#[derive(Deserialize)]
struct AssertionPlace {
    file: String,
    begin_line: u32,
}

/// An assertion that was declared or evaluated.
#[derive(Deserialize)]
pub(crate) struct SdkAssertion {
    pub(crate) message: String,
    display_type: String,
    /// Whether it was evaluated.
    hit: bool,
    condition: bool,
    location: AssertionPlace,
    #[serde(default)]
    details: serde_json::Value,
}

/// Parses a line, unless it is another event of the SDK.
pub(crate) fn parse(line: &[u8]) -> Option<SdkAssertion> {
    serde_json::from_slice::<AssertionLine>(line).ok().map(|line| line.antithesis_assert)
}

/// Returns the name of the probe that a line reports as reached.
pub(crate) fn probe(line: &[u8]) -> Option<String> {
    parse(line).filter(|one| one.has_to_be_reached() && one.hit && one.condition).map(|one| one.message)
}

impl SdkAssertion {
    /// Whether a campaign should see it true at least once.
    pub(crate) fn has_to_be_reached(&self) -> bool {
        matches!(self.display_type.as_str(), "Always" | "Sometimes" | "Reachable")
    }

    /// Returns what happened if the assertion failed.
    pub(crate) fn failure(&self) -> Option<String> {
        let what = match self.display_type.as_str() {
            "Always" | "AlwaysOrUnreachable" if self.hit && !self.condition => "the assertion is false",
            "Unreachable" if self.hit => "unreachable code was reached",
            _ => return None,
        };
        Some(format!(
            "{what} ({}:{}), with {}",
            portable(&self.location.file),
            self.location.begin_line,
            self.details
        ))
    }
}
