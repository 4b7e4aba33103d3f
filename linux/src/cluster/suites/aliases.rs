//! The names under which plans select tests whose parameters contain a secret. Plans are stored in bundles.
//!
//! An alias is the masked name, and the test's position among those that fit it. So a run resolves it without having to
//! mask the same values.

use seedfast_campaign::mask;

const MASK: &str = "***";
const POSITION: &str = " #";

fn fits(masked: &str, name: &str) -> bool {
    let Some((start, rest)) = masked.split_once(MASK) else { return false };
    let (middle, end) = rest.rsplit_once(MASK).unwrap_or(("", rest));
    let inner = name.strip_prefix(start).and_then(|name| name.strip_suffix(end));
    inner.is_some_and(|inner| middle.split(MASK).all(|part| inner.contains(part)))
}

/// Returns the name of one of the `listed` tests, or its alias.
pub(super) fn public_name(name: &str, listed: &[&str]) -> String {
    // A path or a function may contain a password such as `test` by chance.
    let (path, parameters) = name.split_at(name.find(['[', '>']).unwrap_or(name.len()));
    let masked = path.to_owned() + &mask(parameters);
    if masked == name {
        return masked;
    }
    let earlier = listed.iter().take_while(|other| **other != name).filter(|other| fits(&masked, other));
    format!("{masked}{POSITION}{}", earlier.count() + 1)
}

/// Returns the index of the test for which an alias stands.
pub(super) fn resolve<'a>(alias: &str, listed: impl Iterator<Item = &'a str>) -> Option<usize> {
    let (masked, position) = alias.rsplit_once(POSITION)?;
    let mut fitting = listed.enumerate().filter(|(_, name)| fits(masked, name));
    fitting.nth(position.parse::<usize>().ok()?.checked_sub(1)?).map(|(index, _)| index)
}
