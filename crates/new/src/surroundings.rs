//! A new crate is a workspace of its own. That would break a workspace around it whose `members` match it.

use crate::NewCrateError;
use std::path::{Path, PathBuf};
use toml::de::{DeTable, DeValue};

/// Parses a `Cargo.toml`. The type `toml::Table` would need serde.
pub(crate) fn parse_manifest(text: &str) -> Option<DeValue<'_>> {
    Some(DeValue::Table(DeTable::parse(text).ok()?.into_inner()))
}

/// Returns the manifest of the workspace around a new crate, if there is one.
pub(crate) fn outer_workspace(directory: &Path) -> Result<Option<PathBuf>, NewCrateError> {
    for root in directory.ancestors().skip(1) {
        let path = root.join("Cargo.toml");
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        let Some(manifest) = parse_manifest(&text) else { continue };
        let Some(workspace) = manifest.get("workspace") else { continue };
        let list = |key: &str| {
            let array = workspace.get_ref().get(key).and_then(|value| value.get_ref().as_array());
            let entries = array.into_iter().flatten().filter_map(|entry| entry.get_ref().as_str());
            entries.map(|entry| entry.trim_start_matches("./").trim_end_matches('/'))
        };
        let member = directory.strip_prefix(root).expect("it lies above");
        let is_excluded = list("exclude").any(|excluded| member.starts_with(excluded));
        let member = member.to_string_lossy();
        if !is_excluded && list("members").any(|pattern| matches(pattern.as_bytes(), member.as_bytes())) {
            return Err(NewCrateError(format!(
                "{member} would be a member of {}, and cargo would ignore its profiles: add it to `exclude` there, or choose \
                 another place with --in",
                path.display()
            )));
        }
        return Ok(Some(path));
    }
    Ok(None)
}

/// Whether a path may match a pattern of `members`. A class in brackets counts as any character.
fn matches(pattern: &[u8], path: &[u8]) -> bool {
    let after_one = path.split_first().filter(|(first, _)| **first != b'/').map(|(_, rest)| rest);
    match pattern {
        [] => path.is_empty(),
        [b'*', b'*', b'/', rest @ ..] | [b'*', b'*', rest @ ..] => {
            (0..=path.len()).any(|at| matches(rest, &path[at..]))
        }
        [b'*', rest @ ..] => matches(rest, path) || after_one.is_some_and(|path| matches(pattern, path)),
        [b'?', rest @ ..] => after_one.is_some_and(|path| matches(rest, path)),
        [b'[', class @ ..] if let Some(end) = class.iter().position(|byte| *byte == b']') => {
            after_one.is_some_and(|path| matches(&class[end + 1..], path))
        }
        [first, rest @ ..] => path.strip_prefix(&[*first]).is_some_and(|path| matches(rest, path)),
    }
}
