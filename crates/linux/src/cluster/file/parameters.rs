//! The table `[parameters]`: values that `{NAME}` stands for in the rest of the file, and that `--set` replaces.

use super::values::{Mistake, ParseResult, TomlEntry, suggestion};
use crate::Cluster;
use crate::platform::FileContents;
use std::collections::BTreeMap;
use std::sync::Arc;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

/// The placeholders that are replaced for each node.
const RESERVED: [&str; 3] = ["instance", "host", "address"];

struct FileParameter<'a> {
    value: DeValue<'a>,
    /// What it stands for within a longer text.
    text: String,
    offset: usize,
    is_used: bool,
}

pub(super) struct FileParameters<'a>(BTreeMap<String, FileParameter<'a>>);

/// Parses a value of the command line as one of the same type as the default.
fn given_value<'a>(default: TomlEntry<'_>, text: &'a str) -> ParseResult<DeValue<'a>> {
    let parsed = DeValue::parse(text).map(Spanned::into_inner).ok();
    match (default.value, parsed) {
        (DeValue::Array(_), Some(array @ DeValue::Array(_))) => Ok(array),
        (DeValue::Array(_), _) => {
            let words =
                text.trim_matches(['[', ']']).split(',').map(str::trim).filter(|word| !word.is_empty());
            Ok(DeValue::Array(words.map(|word| Spanned::new(0..0, DeValue::String(word.into()))).collect()))
        }
        (DeValue::Boolean(_), Some(truth @ DeValue::Boolean(_))) => Ok(truth),
        (DeValue::Boolean(_), _) => {
            Err(default.needs(&format!("true or false, but --set gives it `{text}`")))
        }
        (DeValue::Integer(_), Some(number @ DeValue::Integer(_))) => Ok(number),
        _ => Ok(DeValue::String(text.into())),
    }
}

impl<'a> FileParameters<'a> {
    /// Removes the table from a document, and replaces the parameters in all other values.
    pub(super) fn apply(document: &mut DeTable<'a>, given: &BTreeMap<&str, &'a str>) -> ParseResult<Self> {
        let table = document.remove("parameters");
        let offset = table.as_ref().map_or(0, |table| table.span().start);
        let defaults = match table.map(Spanned::into_inner) {
            None => DeTable::new(),
            Some(DeValue::Table(defaults)) => defaults,
            Some(_) => {
                let what = "`parameters` needs a table, such as { version = \"3.5\" }".to_owned();
                return Err(Mistake { offset, what });
            }
        };
        let mut parameters = FileParameters(BTreeMap::new());
        for (key, default) in &defaults {
            let entry = TomlEntry { key: key.get_ref(), offset: key.span().start, value: default.get_ref() };
            let is_plain = entry.key.chars().all(|letter| letter.is_alphanumeric() || "_-".contains(letter));
            if !is_plain || entry.key.is_empty() || RESERVED.contains(&entry.key) {
                return Err(
                    entry.mistake(format!("`{}` cannot name a parameter; choose another word", entry.key))
                );
            }
            let value = match given.get(entry.key) {
                Some(text) => given_value(entry, text)?,
                None => default.get_ref().clone(),
            };
            let words = TomlEntry { value: &value, ..entry }.elements().into_iter();
            let words = words.map(|word| TomlEntry { offset: entry.offset, ..word }.word());
            let text = words.collect::<ParseResult<Vec<_>>>()?.join(" ");
            let parameter = FileParameter { value, text, offset: entry.offset, is_used: false };
            parameters.0.insert(entry.key.to_owned(), parameter);
        }
        let names = Vec::from_iter(parameters.0.keys().map(String::as_str));
        if let Some(unknown) = given.keys().find(|name| !names.contains(name)) {
            let advice = match names.is_empty() {
                true => "declare it with its default in a table [parameters]".to_owned(),
                false => suggestion(unknown, &names),
            };
            return Err(Mistake { offset, what: format!("the file has no parameter `{unknown}`; {advice}") });
        }
        // The braces in a kind are those of a program's message.
        document
            .iter_mut()
            .filter(|(key, _)| key.get_ref() != "known")
            .for_each(|(_, value)| parameters.replace(value));
        Ok(parameters)
    }

    fn use_one(&mut self, name: &str) -> Option<&FileParameter<'a>> {
        let parameter = self.0.get_mut(name)?;
        parameter.is_used = true;
        Some(parameter)
    }

    fn replace(&mut self, value: &mut Spanned<DeValue<'a>>) {
        let span = value.span();
        match value.get_mut() {
            DeValue::Table(table) => table.iter_mut().for_each(|(_, value)| self.replace(value)),
            DeValue::Array(array) => {
                for mut element in std::mem::replace(array, DeArray::new()) {
                    let was_text = element.get_ref().is_str();
                    self.replace(&mut element);
                    match element.get_ref() {
                        DeValue::Array(inner) if was_text => {
                            inner.iter().for_each(|one| array.push(one.clone()))
                        }
                        _ => array.push(element),
                    }
                }
            }
            DeValue::String(text) => {
                let name = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
                let replaced = match name.and_then(|name| self.use_one(name)).map(|whole| whole.value.clone())
                {
                    // A mistake in an element is reported where it is used.
                    Some(DeValue::Array(array)) => DeValue::Array(
                        array.into_iter().map(|one| Spanned::new(span.clone(), one.into_inner())).collect(),
                    ),
                    Some(whole) => whole,
                    None => DeValue::String(self.expand(text).into()),
                };
                *value.get_mut() = replaced;
            }
            _ => {}
        }
    }

    /// Replaces each `{NAME}` in a text, but not the `${NAME}` of a shell.
    fn expand(&mut self, mut text: &str) -> String {
        let mut expanded = String::new();
        while let Some((before, after)) = text.split_once('{') {
            let named = after.split_once('}').filter(|_| !before.ends_with('$'));
            let found = named.and_then(|(name, rest)| Some((self.use_one(name)?.text.as_str(), rest)));
            let (inserted, rest) = found.unwrap_or(("{", after));
            expanded.extend([before, inserted]);
            text = rest;
        }
        expanded + text
    }

    /// Replaces the parameters in templates. One that nothing uses is refused, because its control would test nothing.
    pub(super) fn finish(mut self, mut cluster: Cluster) -> ParseResult<Cluster> {
        for program in &mut cluster.programs {
            for (_, contents) in program.files.iter_mut().filter(|(path, _)| program.templates.contains(path))
            {
                let text = self.expand(&String::from_utf8_lossy(contents));
                *contents = Arc::new(FileContents::on_heap(text.into_bytes()));
            }
        }
        match self.0.iter().find(|(_, parameter)| !parameter.is_used) {
            Some((name, parameter)) => Err(Mistake {
                offset: parameter.offset,
                what: format!(
                    "nothing uses the parameter `{name}`; write {{{name}}} in a string, or remove it"
                ),
            }),
            None => Ok(cluster),
        }
    }
}
