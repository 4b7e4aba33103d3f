//! The values of a TOML document with their places, so that every mistake has a line.

use super::keys::keys_of;
use seedfast_boundary::parse_size;
use seedfast_campaign::duration::parse_duration;
use seedfast_campaign::text::nearest;
use seedfast_sim::sorting::SharedSort;
use std::ops::RangeInclusive;
use std::time::Duration;
use toml::de::{DeTable, DeValue};

/// What is wrong with a cluster file.
pub(super) struct Mistake {
    /// The place in the text, in bytes.
    pub(super) offset: usize,
    pub(super) what: String,
}

pub(super) type ParseResult<T> = Result<T, Mistake>;

/// Words of Compose, Kubernetes and the builder, with ours.
const SYNONYMS: [(&str, &str); 18] = [
    ("adapter", "command"),
    ("clients", "instances"),
    ("type", "kind"),
    ("services", "server"),
    ("service", "server"),
    ("programs", "server"),
    ("program", "server"),
    ("program", "command"),
    ("args", "command"),
    ("cmd", "command"),
    ("replicas", "instances"),
    ("count", "instances"),
    ("environment", "env"),
    ("depends_on", "after"),
    ("healthcheck", "ready"),
    ("ready_when", "ready"),
    ("volumes", "files"),
    ("init", "setup"),
];

/// Returns the next step for a user who wrote `wrong` instead of one of `valid`.
pub(super) fn suggestion(wrong: &str, valid: &[&str]) -> String {
    let synonym = SYNONYMS.iter().find(|(theirs, ours)| *theirs == wrong && valid.contains(ours));
    match synonym.map(|(_, ours)| *ours).or_else(|| nearest(wrong, valid.iter().copied())) {
        Some(near) => format!("did you mean `{near}`?"),
        None if valid.is_empty() => "there is none".to_owned(),
        None => format!("write one of {}", valid.join(", ")),
    }
}

/// A value with its key. The elements of an array have the key of the array.
#[derive(Clone, Copy)]
pub(super) struct TomlEntry<'a> {
    pub(super) key: &'a str,
    pub(super) offset: usize,
    pub(super) value: &'a DeValue<'a>,
}

/// Returns the entries of a table in the order of the file.
pub(super) fn in_order<'a>(table: &'a DeTable<'a>) -> Vec<TomlEntry<'a>> {
    let mut entries = Vec::from_iter(table.iter().map(|(key, value)| TomlEntry {
        key: key.get_ref(),
        offset: key.span().start,
        value: value.get_ref(),
    }));
    entries.shared_sort_by_key(|entry| entry.offset);
    entries
}

impl<'a> TomlEntry<'a> {
    pub(super) fn mistake(self, what: impl Into<String>) -> Mistake {
        Mistake { offset: self.offset, what: what.into() }
    }

    pub(super) fn needs(self, wanted: &str) -> Mistake {
        self.mistake(format!("`{}` needs {wanted}", self.key))
    }

    /// Returns the mistake that this key is none of `valid`.
    pub(super) fn unknown(self, valid: &[&str]) -> Mistake {
        let advice = match keys_of("cluster").contains(&self.key) {
            true => "it concerns the whole cluster, so move it above the first table".to_owned(),
            false => suggestion(self.key, valid),
        };
        self.mistake(format!("unknown key `{}`; {advice}", self.key))
    }

    /// Returns the entries of a table, of which `example` shows the form.
    pub(super) fn entries(self, example: &str) -> ParseResult<Vec<Self>> {
        self.value.as_table().map(in_order).ok_or_else(|| self.needs(&format!("a table, such as {example}")))
    }

    /// Returns the same for a table whose keys are among `valid`.
    pub(super) fn fields(self, example: &str, valid: &[&str]) -> ParseResult<Vec<Self>> {
        let entries = self.entries(example)?;
        match entries.iter().find(|entry| !valid.contains(&entry.key)) {
            Some(entry) => Err(entry.unknown(valid)),
            None => Ok(entries),
        }
    }

    pub(super) fn get(self, key: &str) -> Option<Self> {
        in_order(self.value.as_table()?).into_iter().find(|entry| entry.key == key)
    }

    /// Returns the elements of an array. Any other value stands for an array of one.
    pub(super) fn elements(self) -> Vec<Self> {
        let Some(array) = self.value.as_array() else { return vec![self] };
        array.iter().map(|one| TomlEntry { offset: one.span().start, value: one.get_ref(), ..self }).collect()
    }

    pub(super) fn text(self) -> ParseResult<&'a str> {
        let text = self.value.as_str().ok_or_else(|| self.needs("a string in quotes"))?;
        if text.trim().is_empty() { Err(self.needs("a string that is not empty")) } else { Ok(text) }
    }

    /// Returns an argument or the value of a variable, where numbers and booleans need no quotes.
    pub(super) fn word(self) -> ParseResult<String> {
        match self.value {
            DeValue::String(text) if text.contains('\0') => {
                Err(self.needs("a string without a null character"))
            }
            DeValue::String(text) => Ok(text.to_string()),
            DeValue::Integer(number) => Ok(number.to_string()),
            DeValue::Float(number) => Ok(number.to_string()),
            DeValue::Boolean(truth) => Ok(truth.to_string()),
            DeValue::Datetime(date) => Ok(date.to_string()),
            DeValue::Array(_) | DeValue::Table(_) => Err(self.needs("a string in quotes")),
        }
    }

    pub(super) fn number(self, range: RangeInclusive<u64>) -> ParseResult<u64> {
        let number = match self.value {
            DeValue::Integer(number) => u64::from_str_radix(number.as_str(), number.radix()).ok(),
            other => other.as_str().and_then(|text| text.parse().ok()),
        };
        let number = number.filter(|number| range.contains(number));
        number.ok_or_else(|| self.needs(&format!("a whole number from {} to {}", range.start(), range.end())))
    }

    pub(super) fn size(self) -> ParseResult<usize> {
        let bytes = self.word().ok().and_then(|text| usize::try_from(parse_size(&text)?).ok());
        let bytes = bytes.filter(|bytes| *bytes > 0);
        bytes.ok_or_else(|| self.needs("a whole number above 0 of bytes, KiB, MiB or GiB, such as \"64MiB\""))
    }

    pub(super) fn is_on(self) -> ParseResult<bool> {
        self.value.as_bool().ok_or_else(|| self.needs("true or false, without quotes"))
    }

    pub(super) fn duration(self) -> ParseResult<Duration> {
        let time = self.value.as_str().and_then(parse_duration);
        let time = time.filter(|time| *time <= Duration::from_hours(30 * 24));
        time.ok_or_else(|| {
            self.needs("a time of at most 30 days with its unit, such as \"1.5s\" or \"200ms\"")
        })
    }

    /// Returns the option that the text names, in any case and with any separator: `power_losses`, `PowerLosses`.
    pub(super) fn choice<T: Copy>(self, options: &[(&str, T)]) -> ParseResult<T> {
        let (text, plain) = (self.text()?, |name: &str| name.to_lowercase().replace(['-', '_', ' '], ""));
        let chosen = options.iter().find(|(name, _)| plain(name) == plain(text));
        chosen.map(|(_, option)| *option).ok_or_else(|| {
            let names = Vec::from_iter(options.iter().map(|(name, _)| *name));
            self.mistake(format!("`{}` cannot be `{text}`; {}", self.key, suggestion(text, &names)))
        })
    }
}
