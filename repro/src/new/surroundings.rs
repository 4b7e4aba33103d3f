//! A new crate is a workspace of its own. That would break a workspace around it whose `members` match it.

use seedfast_campaign::user_error::UserError;
use std::path::{Path, PathBuf};

/// Returns the manifest of the workspace around a new crate, if there is one.
pub(super) fn outer_workspace(directory: &Path) -> Result<Option<PathBuf>, UserError> {
    for root in directory.ancestors().skip(1) {
        let path = root.join("Cargo.toml");
        let manifest =
            std::fs::read_to_string(&path).unwrap_or_default().parse::<toml::Table>().unwrap_or_default();
        let Some(workspace) = manifest.get("workspace") else { continue };
        let list = |key: &str| {
            let entries = workspace.get(key).and_then(toml::Value::as_array).into_iter().flatten();
            entries.filter_map(|entry| Some(entry.as_str()?.trim_start_matches("./").trim_end_matches('/')))
        };
        let member = directory.strip_prefix(root).expect("it lies above");
        let is_excluded = list("exclude").any(|excluded| member.starts_with(excluded));
        let member = member.to_string_lossy();
        if !is_excluded && list("members").any(|pattern| matches(pattern.as_bytes(), member.as_bytes())) {
            return Err(UserError::new(format!(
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
