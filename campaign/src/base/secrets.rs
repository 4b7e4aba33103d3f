//! The values of secrets and `.env` files that this process has read, which no bundle or report may contain.

use seedfast_sim::sorting::SharedSort;
use serde::ser::Error;
use serde::{Serialize, Serializer};
use serde_json::Value;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Parts of the name of a variable whose value grants access.
const CREDENTIAL_NAMES: [&str; 7] = ["AUTH", "CREDENTIAL", "KEY", "PASS", "PW", "SECRET", "TOKEN"];
/// Shorter values, such as `true` and `5432`, occur in any text by chance.
const SHORTEST_CREDENTIAL: usize = 4;
const SHORTEST_VALUE: usize = 6;
/// What reports put where they have cut a text.
const CUT_STARTS: [&str; 5] = ["..", " ..", "[..", "\"..", "\" and "];
const CUT_END: &str = "..]";
/// The length from which the beginning of a credential is masked wherever it stands.
const LONG_PIECE: usize = 20;

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Secrecy {
    #[default]
    Shown,
    Masked,
    /// It is masked, and a file that repeats it is not stored.
    Credential,
}

fn values() -> MutexGuard<'static, BTreeMap<String, Secrecy>> {
    static VALUES: Mutex<BTreeMap<String, Secrecy>> = Mutex::new(BTreeMap::new());
    VALUES.lock().unwrap_or_else(PoisonError::into_inner)
}

fn names_credential(name: &str) -> bool {
    CREDENTIAL_NAMES.iter().any(|part| name.to_uppercase().contains(part))
}

/// Adds the value of a variable or, without a name, the contents of a secret.
pub(crate) fn add(name: Option<&str>, value: &str) {
    for line in value.lines().map(str::trim) {
        add_line(line, name.is_none_or(names_credential));
        let password_of_url = || Some(line.split_once("://")?.1.rsplit_once('@')?.0.split_once(':')?.1);
        // A value may consist of settings, as in `user=a password=b` or in JSON.
        let settings = line.split([',', ';', '&']).chain(line.split(' '));
        let settings = settings.filter_map(|setting| setting.split_once(['=', ':']));
        let passwords = settings.filter(|(name, _)| names_credential(name)).map(|(_, value)| value);
        for password in passwords.chain(password_of_url()) {
            add_line(password.trim_matches([' ', '"', '\'', '}']), true);
        }
    }
}

fn add_line(line: &str, is_credential: bool) {
    let secrecy = match line.len() {
        SHORTEST_CREDENTIAL.. if is_credential && !["true", "false"].contains(&line) => Secrecy::Credential,
        SHORTEST_VALUE.. => Secrecy::Masked,
        _ => Secrecy::Shown,
    };
    // Reports quote lines and payloads with escapes.
    let quoted = format!("{line:?}");
    let mut values = values();
    for form in [line, &quoted[1..quoted.len() - 1], &line.as_bytes().escape_ascii().to_string()] {
        let known = values.entry(form.to_owned()).or_default();
        *known = secrecy.max(*known);
    }
}

/// Stops masking the values that occur in a text which is stored or shown anyway.
pub(crate) fn disclose(text: &str) {
    for (_, secrecy) in values().iter_mut().filter(|(value, _)| text.contains(*value)) {
        *secrecy = Secrecy::Shown;
    }
}

/// Whether any value was added.
pub(crate) fn exist() -> bool {
    !values().is_empty()
}

/// Whether a text repeats a credential.
pub(crate) fn has_credential(text: &str) -> bool {
    values().iter().any(|(value, secrecy)| *secrecy == Secrecy::Credential && text.contains(value))
}

/// Serialises a field with all of its texts [masked](mask).
pub(crate) fn serialize_masked<S: Serializer>(field: &impl Serialize, out: S) -> Result<S::Ok, S::Error> {
    if !exist() {
        return field.serialize(out);
    }
    let mut data = serde_json::to_value(field).map_err(Error::custom)?;
    mask_json(&mut data);
    data.serialize(out)
}

/// Serialises descriptions of events, or none if there are secrets, of which they may show a part or an encoding.
pub(crate) fn serialize_events<S: Serializer>(events: &[String], out: S) -> Result<S::Ok, S::Error> {
    out.collect_seq(if exist() { &[] } else { events })
}

/// Masks all texts but keys and hashes, which contain a value only by chance.
pub(crate) fn mask_json(data: &mut Value) {
    match data {
        Value::String(text) => *text = mask(text),
        Value::Array(elements) => elements.iter_mut().for_each(mask_json),
        Value::Object(fields) => {
            let others = fields.iter_mut().filter(|(key, _)| !key.starts_with("trace_hash"));
            others.for_each(|(_, field)| mask_json(field));
        }
        _ => {}
    }
}

/// Replaces each value in a text with asterisks, and also what a cut has left of one.
pub(crate) fn mask(text: &str) -> String {
    let mut places = Vec::new();
    for (value, secrecy) in values().iter().filter(|(_, secrecy)| **secrecy != Secrecy::Shown) {
        places.extend(text.match_indices(value).map(|(at, _)| at..at + value.len()));
        // Paths and other settings often begin as an innocent text does.
        places.extend(pieces(text, value, *secrecy == Secrecy::Credential && !value.starts_with('/')));
    }
    places.shared_sort_by_key(|place| place.start);
    let mut masked = String::new();
    let mut reached = 0;
    for place in places {
        // One value may overlap another.
        if place.start >= reached {
            masked.extend([&text[reached..place.start], "***"]);
        }
        reached = reached.max(place.end);
    }
    masked + &text[reached..]
}

/// Returns the places at which a text has the beginning of a value before a cut, or its end after one.
fn pieces(text: &str, value: &str, is_distinct: bool) -> impl Iterator<Item = Range<usize>> {
    let beginning = move |(at, _): (usize, &str)| {
        let common = text[at..].bytes().zip(value.bytes()).take_while(|(one, other)| one == other).count();
        let end = at + value.floor_char_boundary(common);
        // A dot of the value may have matched the first of the cut.
        let rest = &text[text[..end].trim_end_matches('.').len()..];
        // The description of a packet has no sign of its cut.
        let may_be_cut = common >= LONG_PIECE || rest.is_empty() || rest.starts_with(['\n', ';']);
        ((is_distinct && may_be_cut) || CUT_STARTS.iter().any(|cut| rest.starts_with(cut))).then_some(at..end)
    };
    let ending = move |(cut, _): (usize, &str)| {
        let at = cut + CUT_END.len();
        let mut ends = (0..=value.len().saturating_sub(SHORTEST_VALUE)).filter_map(|from| value.get(from..));
        Some(at..at + ends.find(|end| text[at..].starts_with(end))?.len())
    };
    let beginnings = text.match_indices(&value[..value.ceil_char_boundary(SHORTEST_VALUE)]);
    beginnings.filter_map(beginning).chain(text.match_indices(CUT_END).filter_map(ending))
}
