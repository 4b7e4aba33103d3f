//! The secrets that this process has read, which no bundle or report may contain, and the names that masking must spare.

mod encodings;
mod marked;
mod names;

pub use marked::{is_secret_field, is_secret_header};
pub use names::{is_secret_name, looks_generated};

use percent_encoding::percent_decode_str;
use seedfast_sim::sorting::SharedSort;
use serde::ser::Error;
use serde::{Serialize, Serializer};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Shorter values occur in any text by chance.
const SHORTEST_CREDENTIAL: usize = 4;
/// The length from which what a cut has left of a value is masked.
const SHORTEST_PIECE: usize = 6;
/// The length up to which a password in lower case, such as `test`, may be a part of another word.
const LONGEST_WORD: usize = 10;
/// Values that switch a setting, whatever its name.
const SWITCHES: [&str; 6] = ["true", "false", "none", "null", "enabled", "disabled"];
/// What reports put where they have cut a text.
const CUT_STARTS: [&str; 5] = ["..", " ..", "[..", "\"..", "\" and "];
const CUT_END: &str = "..]";
/// What precedes the data of a packet or a call, which may begin within a value.
const PAYLOAD_STARTS: [&str; 2] = ["\"", ": "];
/// The length from which the beginning of a credential is masked wherever it stands.
const LONG_PIECE: usize = 20;
/// What the commands and sentences of a report consist of, beside names.
const OWN_WORDS: &str = "seedfast replay shrink show fixed --verbose seedfast-failures shrunk.repro docker pull compose \
    server client test volume user";
/// What `init` writes in place of a secret. Frameworks demand 32 characters of a key.
pub const SECRET_PLACEHOLDER: &str = "placeholder-that-seedfast-init-wrote";

/// How certain it is that a value is a secret.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Secrecy {
    /// It is masked, unless the description of the scenario has it.
    Suspected,
    /// It is masked, and a file that repeats it is not stored.
    Credential,
}

/// The source of a text, which decides where a password is masked that is also a name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TextOrigin {
    Program,
    Report,
    Plan,
}

struct KnownSecrets {
    values: BTreeMap<String, Secrecy>,
    /// The credentials in base64 and in hexadecimal.
    encoded: BTreeSet<String>,
    /// The names of programs, images and files, and the words of commands.
    names: BTreeSet<String>,
}

fn known() -> MutexGuard<'static, KnownSecrets> {
    static KNOWN: Mutex<KnownSecrets> = Mutex::new(KnownSecrets {
        values: BTreeMap::new(),
        encoded: BTreeSet::new(),
        names: BTreeSet::new(),
    });
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Adds the secrets in the value of a variable or, without a name, the contents of a secret.
pub fn add(name: Option<&str>, value: &str) {
    for line in value.lines().map(str::trim) {
        match name {
            None => add_value(line, Secrecy::Credential),
            Some(name) if names::is_descriptive_name(name) || names::is_file_path(line) => {}
            Some(name) => {
                if is_secret_name(name) {
                    add_value(names::without_scheme(line), Secrecy::Credential);
                }
                let words = line.split([' ', '=']).filter(|word| !names::is_file_path(word));
                words.flat_map(names::generated_parts).for_each(|part| add_value(part, Secrecy::Suspected));
            }
        }
        add_settings(line, Secrecy::Credential);
    }
}

/// Masks the secrets in a variable that a scenario sets for a program, and keeps files that repeat them out of bundles.
///
/// Unlike a `.env` file, a scenario mostly sets options, so `MAX_KEYS=1000` and `JAVA_OPTS=-XX:+UseSerialGC` stay readable.
pub fn conceal_variable(program: &str, name: &str, value: &str) {
    let may_be_secret = |line: &&str| !line.contains(SECRET_PLACEHOLDER) && !names::is_bound(name, line);
    for line in value.lines().map(str::trim).filter(may_be_secret) {
        let mut found = of_parameter(name, line);
        if is_secret_name(name) && !names::is_file_path(line) && !names::is_short_number(line) {
            found.push(line);
        }
        if !names::is_descriptive_name(name) && !names::is_identifier_name(name) {
            let words = line.split([' ', '=']).filter(|word| !names::is_file_path(word));
            found.extend(words.flat_map(names::generated_parts).filter(|part| names::looks_random(part)));
        }
        for secret in found.into_iter().map(names::without_scheme).filter(|one| !names::is_reference(one)) {
            add_value(secret, Secrecy::Credential);
        }
        add_settings(line, Secrecy::Suspected);
    }
    if exist() {
        add_own_words();
        add_name(program);
    }
}

/// Adds an entry of a list that may be one of passwords, unless it is a short number, an address or a path.
pub fn add_entry(entry: &str, secrecy: Secrecy) {
    if !names::is_short_number(entry) && entry.parse::<IpAddr>().is_err() && !names::is_file_path(entry) {
        add_value(entry, secrecy);
    }
}

fn passwords_of_urls(line: &str) -> impl Iterator<Item = &str> {
    let urls = line.split("://").skip(1);
    let passwords = urls.filter_map(|url| Some(url.rsplit_once('@')?.0.split_once(':')?.1));
    passwords.filter(|password| !names::is_reference(password))
}

/// Returns the long options of a command with the words that follow them, as in `--password x`.
fn options_of(line: &str) -> impl Iterator<Item = (&str, &str)> {
    let words = line.split([' ', '\t', ';', ',', '"', '\'', ']']).filter(|word| !word.is_empty());
    words.clone().zip(words.skip(1)).filter(|(name, value)| {
        let is_switch = name.starts_with("--no-") || name.ends_with("-stdin");
        name.starts_with("--") && !is_switch && !value.starts_with('-')
    })
}

/// Adds the passwords in a line of settings, such as `user=a password=b`, a command, JSON or a URL.
pub fn add_settings(line: &str, secrecy: Secrecy) {
    let settings = line.split([',', ';', '&', '?', '{']).chain(line.split(' '));
    // The name in `//registry/:_authToken=x` follows a colon.
    let settings = settings.flat_map(|setting| [setting.split_once('='), setting.split_once(':')]).flatten();
    let settings = settings.chain(options_of(line));
    let is_name = |name: &str| !name.contains(['=', '@']) && !name.contains("://") && is_secret_name(name);
    let marks = [' ', '"', '\'', '}'];
    let settings = settings.filter(|(name, value)| is_name(name) && !value.starts_with("//"));
    let settings = settings.map(|(name, value)| (name.trim_matches(marks), value.trim_matches(marks)));
    for (name, value) in settings {
        if let Some(secrecy) = secrecy_of_setting(name, value, secrecy) {
            add_value(value, secrecy);
        }
    }
    for password in passwords_of_urls(line) {
        add_value(password, Secrecy::Credential);
        add_value(&percent_decode_str(password).decode_utf8_lossy(), Secrecy::Credential);
    }
}

/// Judges the value under a secret's name, given how certain it is that its file holds secrets.
fn secrecy_of_setting(name: &str, value: &str, of_file: Secrecy) -> Option<Secrecy> {
    let is_of_record = names::is_bare_key(name) && !looks_generated(value);
    if is_of_record
        || names::is_label(name, value)
        || names::is_reference(value)
        || names::is_file_path(value)
    {
        None
    } else if names::is_secret_word(value) {
        Some(Secrecy::Suspected)
    } else if of_file == Secrecy::Credential || names::is_password_name(name) {
        Some(Secrecy::Credential)
    } else {
        marked::is_secret_field(name, value).then_some(Secrecy::Suspected)
    }
}

fn is_trivial(value: &str) -> bool {
    value.len() < SHORTEST_CREDENTIAL || SWITCHES.iter().any(|switch| value.eq_ignore_ascii_case(switch))
}

/// Returns the secrets in the value of a parameter, which may be a list, a URL, a header or a connection string.
pub fn of_parameter<'a>(name: &str, value: &'a str) -> Vec<&'a str> {
    let has = |part: &str| name.to_ascii_lowercase().contains(part);
    let is_certain = ["pass", "pw", "secret", "credential", "api", "access", "private"].into_iter().any(has);
    // `auth=trust`, `lock_key=orders` and `max_keys=1000` are ordinary settings.
    let is_likely = marked::is_secret_field(name, value) && (has("token") || !may_be_in_name(value));
    let spaced = value.replace([';', ','], " ");
    let mut found: Vec<_> =
        marked::places(&spaced, true).map(|place| names::without_scheme(&value[place])).collect();
    found.extend(passwords_of_urls(value));
    if is_secret_name(name) && (is_certain || is_likely) && !names::is_file_path(value) {
        found.push(value);
        found.extend(value.split(',').map(|element| element.trim_matches(['[', ']', '"', '\'', ' '])));
    }
    found.retain(|secret| !is_trivial(secret));
    found
}

/// Adds one secret.
pub fn add_value(value: &str, secrecy: Secrecy) {
    if is_trivial(value) {
        return;
    }
    // Reports quote lines and payloads with escapes.
    let quoted = format!("{value:?}");
    let mut known = known();
    if secrecy == Secrecy::Credential {
        known.encoded.extend(encodings::encoded_forms(value));
    }
    for form in [value, &quoted[1..quoted.len() - 1], &value.as_bytes().escape_ascii().to_string()] {
        let former = known.values.entry(form.to_owned()).or_insert(secrecy);
        *former = secrecy.max(*former);
    }
}

/// Adds a name, a path or a word of a command, which masking leaves intact.
pub fn add_name(name: &str) {
    known().names.extend([name, name.trim_start_matches("./")].map(str::to_owned));
}

/// Keeps a password such as `test` from damaging the commands in a report.
pub fn add_own_words() {
    OWN_WORDS.split(' ').for_each(add_name);
}

/// Keeps a line intact that users paste. It must consist of names and of what is masked already.
pub(crate) fn spare(line: &str) {
    if is_active() && mask(line) != line {
        add_name(line);
    }
}

/// Masks plain passwords even within names, in order to compare a kind with one that release 0.1.4 has stored so.
pub(crate) fn mask_within_names(kind: &str) -> String {
    let known = known();
    let plain = known.values.keys().filter(|value| may_be_in_name(value));
    plain.fold(kind.to_owned(), |kind, value| kind.replace(value, "***"))
}

/// Stops masking the suspected values in a text that is stored anyway.
pub fn disclose(text: &str) {
    known().values.retain(|value, secrecy| *secrecy == Secrecy::Credential || !text.contains(value));
}

/// Whether any secret was added.
pub(crate) fn exist() -> bool {
    !known().values.is_empty()
}

/// Whether a scenario was loaded from files or has secrets, so that the structured results have to be masked too.
pub(crate) fn is_active() -> bool {
    !known().names.is_empty()
}

/// Whether a text repeats a credential. One that is also a name does not count, because every bundle has the names.
pub fn has_credential(text: &str) -> bool {
    let known = known();
    known.encoded.iter().any(|form| text.contains(form))
        || known.values.iter().any(|(value, secrecy)| {
            let plain = text.match_indices(value).map(|(at, _)| at..at + value.len());
            *secrecy == Secrecy::Credential
                && !known.names.contains(value)
                && !known.is_fragment(value)
                && plain
                    .chain(encodings::escaped_places(text, value))
                    .any(|place| !known.is_within_name(text, &place))
        })
}

/// Whether the text of a plan has a secret. It quotes names, so a password that is also a name does not count.
pub(crate) fn is_in_plan(plan: &str) -> bool {
    masked(plan, TextOrigin::Plan) != plan
}

impl KnownSecrets {
    /// Whether a value is the plain word that some readers make of a longer one, as `pass` of `pass#W0rd`.
    fn is_fragment(&self, value: &str) -> bool {
        let mut rests = self.values.keys().filter_map(|whole| whole.strip_prefix(value));
        may_be_in_name(value) && rests.any(|rest| rest.starts_with(['#', ';', '$', ',']))
    }

    /// Whether a place is a part of a longer name, as `postgres` is of `postgres:16`.
    fn is_within_name(&self, text: &str, place: &Range<usize>) -> bool {
        let part = &text[place.clone()];
        self.names.iter().filter(|name| name.len() > part.len()).any(|name| {
            name.match_indices(part).any(|(at, _)| {
                text[..place.start].ends_with(&name[..at]) && text[place.start..].starts_with(&name[at..])
            })
        })
    }
}

fn is_word(value: &str) -> bool {
    value.len() <= LONGEST_WORD && value.bytes().all(|byte| byte.is_ascii_lowercase())
}

/// Whether a value is as plain as `test`, `Admin` or `test_db`, which names contain by chance.
fn may_be_in_name(value: &str) -> bool {
    value.split('_').all(|word| word.len() <= LONGEST_WORD)
        && value.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'_')
        && !looks_generated(value)
}

/// Whether the characters on one side of a word, from the nearest on, make it a part of a longer name.
fn continues_name(mut side: impl Iterator<Item = char>) -> bool {
    match side.next() {
        Some('.') => side.next().is_some_and(char::is_alphabetic),
        next => next.is_some_and(|letter| letter.is_alphabetic() || letter == '_'),
    }
}

/// Whether the letter at the end of a text belongs to an escape, or to an option such as `-p`, which a password follows directly.
fn ends_with_mark(text: &str) -> bool {
    match text.as_bytes() {
        [.., b'\\', b'n' | b'r' | b't'] | [.., b'-', b'p'] | [.., b' ', b'-', _] => true,
        [.., b'\\', b'u', _, _, high, low]
        | [.., b'%', b'2', b'5', high, low]
        | [.., b'\\', b'x', high, low]
        | [.., b'%', high, low] => high.is_ascii_hexdigit() && low.is_ascii_hexdigit(),
        _ => false,
    }
}

/// Returns the places of a value. A plain word does not count within a name, or as a step of a path.
fn occurrences(text: &str, value: &str) -> impl Iterator<Item = Range<usize>> {
    let stands_alone = move |place: &Range<usize>| {
        let (before, after) = (&text[..place.start], &text[place.end..]);
        let is_step = is_word(value) && before.ends_with('/');
        let is_end = continues_name(before.chars().rev()) && !ends_with_mark(before);
        !(is_step || is_end || continues_name(after.chars()))
    };
    let places = text.match_indices(value).map(|(at, found)| at..at + found.len());
    places.filter(move |place| !may_be_in_name(value) || stands_alone(place))
}

/// Whether a place lies between double quotes, where reports have what a program has printed or sent.
fn is_quoted(text: &str, place: &Range<usize>) -> bool {
    let line = text[..place.start].rsplit('\n').next().unwrap_or_default();
    (line.matches('"').count() - line.matches("\\\"").count()) % 2 == 1
}

/// Serialises a field with all of its texts [masked](mask).
pub(crate) fn serialize_masked<S: Serializer>(field: &impl Serialize, out: S) -> Result<S::Ok, S::Error> {
    if is_active() {
        let mut data = serde_json::to_value(field).map_err(Error::custom)?;
        if mask_json(&mut data) {
            return data.serialize(out);
        }
    }
    field.serialize(out)
}

/// Serialises descriptions of events, or none if there are secrets, of which they may show a part or an encoding.
pub(crate) fn serialize_events<S: Serializer>(events: &[String], out: S) -> Result<S::Ok, S::Error> {
    out.collect_seq(events.iter().filter(|_| !exist()).map(|event| mask(event)))
}

/// Masks all texts but keys and hashes, which contain a value only by chance. Returns whether any has changed.
pub(crate) fn mask_json(data: &mut Value) -> bool {
    let mut has_changed = false;
    match data {
        Value::String(text) => {
            let masked = mask(text);
            has_changed = masked != *text;
            *text = masked;
        }
        Value::Array(elements) => elements.iter_mut().for_each(|element| has_changed |= mask_json(element)),
        Value::Object(fields) => {
            let others = fields.iter_mut().filter(|(key, _)| !key.starts_with("trace_hash"));
            others.for_each(|(_, field)| has_changed |= mask_json(field));
        }
        _ => {}
    }
    has_changed
}

/// Replaces each secret in a text of a report with asterisks, and also what a cut has left of one.
pub fn mask(text: &str) -> String {
    masked(text, TextOrigin::Report)
}

/// Like [`mask`], for a text that consists only of what a program has printed, sent or stored.
pub fn mask_data(text: &str) -> String {
    masked(text, TextOrigin::Program)
}

fn masked(text: &str, origin: TextOrigin) -> String {
    let is_data = origin == TextOrigin::Program;
    let is_of_program =
        |place: &Range<usize>| is_data || (origin == TextOrigin::Report && is_quoted(text, place));
    let known = known();
    let mut places = Vec::from_iter(marked::places(text, is_data));
    for (value, secrecy) in &known.values {
        let is_name = known.names.contains(value);
        places.extend(occurrences(text, value).filter(|place| !is_name || is_of_program(place)));
        if !is_name && !is_word(value) {
            // Paths and other settings often begin as an innocent text does.
            let is_distinct = *secrecy == Secrecy::Credential && !value.starts_with('/');
            places.extend(pieces(text, value, is_distinct).filter(|piece| piece.len() < value.len()));
            places.extend(inner_pieces(text, value));
            places.extend(encodings::escaped_places(text, value));
        }
    }
    let encoded = known.encoded.iter().flat_map(|form| text.match_indices(form));
    places.extend(encoded.map(|(at, form)| at..at + form.len()));
    // An event shows only the first bytes of a write, in hexadecimal.
    places.extend(known.encoded.iter().flat_map(|form| pieces(text, form, false)));
    places.retain(|place| !known.is_within_name(text, place));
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
        let mut ends = (0..=value.len().saturating_sub(SHORTEST_PIECE)).filter_map(|from| value.get(from..));
        Some(at..at + ends.find(|end| text[at..].starts_with(end))?.len())
    };
    let beginnings = text.match_indices(&value[..value.ceil_char_boundary(SHORTEST_PIECE)]);
    beginnings.filter_map(beginning).chain(text.match_indices(CUT_END).filter_map(ending))
}

/// Returns the places at which a payload begins within a generated value, because a stream was split there.
fn inner_pieces(text: &str, value: &str) -> impl Iterator<Item = Range<usize>> {
    let starts = PAYLOAD_STARTS.into_iter().flat_map(|start| text.match_indices(start));
    starts.filter_map(move |(at, start)| {
        let at = at + start.len();
        let rest = &value[value.find(text.get(at..at + SHORTEST_PIECE)?)?..];
        let common = text[at..].bytes().zip(rest.bytes()).take_while(|(one, other)| one == other).count();
        let piece = &rest[..rest.floor_char_boundary(common)];
        looks_generated(piece).then_some(at..at + piece.len())
    })
}
