//! A YAML document as a tree with lines, in which aliases and `<<` are resolved.

use super::{ComposeError, ComposePlace, ComposeResult};
use granit_parser::{Event, Options, Parser, ScalarStyle};
use std::collections::BTreeMap;
use std::rc::Rc;

/// The bytes that the copies for anchors and aliases may take. Aliases of aliases grow exponentially.
const MAX_COPIED: usize = 64 << 20;
const MAX_DEPTH: usize = 64;

/// What a value does to the one that it overrides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum MergeTag {
    #[default]
    Merge,
    Override,
    Reset,
}

#[derive(Clone, Debug, Default)]
pub(super) enum YamlValue {
    #[default]
    Null,
    Text(String),
    List(Vec<YamlNode>),
    Map(Vec<YamlNode>),
}

/// A value with its key. The elements of a list have the key of the list.
#[derive(Clone, Debug, Default)]
pub(super) struct YamlNode {
    pub(super) key: String,
    pub(super) place: ComposePlace,
    pub(super) tag: MergeTag,
    pub(super) value: YamlValue,
}

/// Returns the documents of a file.
pub(super) fn parse(file: &str, text: &str) -> ComposeResult<Vec<YamlNode>> {
    let file = Rc::<str>::from(file);
    let mut options = Options::default();
    // The parser of Compose descends from libyaml.
    options.block_scalar_eof_without_line_feed = true;
    let mut tree = YamlBuilder::default();
    for event in Parser::new_from_str_with_options(text, options) {
        let (event, span) = event.map_err(|error| {
            let place = ComposePlace { file: file.clone(), line: error.marker().line() };
            let pasted = text.lines().take(place.line).position(|line| line.contains('\u{a0}'));
            let hint = pasted.map(|index| format!("; replace the no-break space in line {}", index + 1));
            place.error(format!("this is not valid YAML: {}{}", error.info(), hint.unwrap_or_default()))
        })?;
        tree.add(event, ComposePlace { file: file.clone(), line: span.start.line() })?;
    }
    Ok(tree.documents)
}

#[derive(Default)]
struct YamlBuilder {
    documents: Vec<YamlNode>,
    /// The collections that have not ended, with their anchors. In such a mapping, keys and values alternate.
    open: Vec<(YamlNode, usize)>,
    anchors: BTreeMap<usize, YamlNode>,
    copied: usize,
}

impl YamlBuilder {
    fn add(&mut self, event: Event<'_>, place: ComposePlace) -> ComposeResult<()> {
        let suffix = event.tag().map(|tag| tag.suffix());
        let is_text = suffix == Some("str");
        let tag = match suffix {
            Some("reset") => MergeTag::Reset,
            Some("override") => MergeTag::Override,
            _ => MergeTag::Merge,
        };
        let new = |value| YamlNode { key: String::new(), place: place.clone(), tag, value };
        let (node, anchor) = match event {
            Event::SequenceStart { anchor_id, .. } => {
                self.open.push((new(YamlValue::List(Vec::new())), anchor_id));
                return Ok(());
            }
            Event::MappingStart { anchor_id, .. } => {
                self.open.push((new(YamlValue::Map(Vec::new())), anchor_id));
                return Ok(());
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                let (mut node, anchor) = self.open.pop().expect("the parser ends only what it has begun");
                if let YamlValue::Map(items) = node.value {
                    node.value = YamlValue::Map(pair_up(items)?);
                }
                (node, anchor)
            }
            Event::Scalar { value, style: ScalarStyle::Plain { .. }, anchor_id, .. } if !is_text => {
                (new(plain_scalar(&value)), anchor_id)
            }
            Event::Scalar { value, anchor_id, .. } => (new(YamlValue::Text(value.into())), anchor_id),
            Event::Alias { anchor_id, .. } => {
                let node = self.anchors.get(&anchor_id);
                let node =
                    node.ok_or_else(|| place.error("this alias is within its own anchor: remove it"))?;
                self.copied += node.size(self.open.len());
                (node.clone(), 0)
            }
            _ => return Ok(()),
        };
        if anchor != 0 {
            self.copied += node.size(0);
            self.anchors.insert(anchor, node.clone());
        }
        if self.copied >= MAX_COPIED || self.open.len() > MAX_DEPTH {
            return Err(place.error("values or aliases are nested too deeply: simplify them"));
        }
        match self.open.last_mut().map(|(parent, _)| &mut parent.value) {
            Some(YamlValue::List(items) | YamlValue::Map(items)) => items.push(node),
            _ => self.documents.push(node),
        }
        Ok(())
    }
}

/// Turns alternating keys and values into entries.
fn pair_up(items: Vec<YamlNode>) -> ComposeResult<Vec<YamlNode>> {
    let mut entries = Vec::<YamlNode>::new();
    let mut inherited = Vec::new();
    let mut items = items.into_iter();
    while let (Some(key), Some(mut entry)) = (items.next(), items.next()) {
        let YamlValue::Text(name) = key.value else {
            return Err(key.place.error("a key has to be a string: put it in quotes"));
        };
        if let YamlValue::List(elements) = &mut entry.value {
            elements.iter_mut().for_each(|element| element.key.clone_from(&name));
        }
        entry.key = name;
        entry.place = key.place;
        if entry.key == "<<" {
            for mapping in entry.elements() {
                inherited.extend_from_slice(mapping.entries()?);
            }
        } else if let Some(first) = entries.iter().find(|first| first.key == entry.key) {
            let what = format!("`{}` is also in line {}: remove one", entry.key, first.place.line);
            return Err(entry.place.error(what));
        } else {
            entries.push(entry);
        }
    }
    for entry in inherited {
        if entries.iter().all(|own| own.key != entry.key) {
            entries.push(entry);
        }
    }
    Ok(entries)
}

/// Returns a value without quotes as Compose passes it on: `1.10` reaches a container as `1.1`, and `010` as `8`.
fn plain_scalar(text: &str) -> YamlValue {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => YamlValue::Null,
        "True" | "TRUE" | "False" | "FALSE" => YamlValue::Text(text.to_lowercase()),
        _ => YamlValue::Text(number(text).unwrap_or_else(|| text.to_owned())),
    }
}

fn number(text: &str) -> Option<String> {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    if !unsigned.starts_with(|first: char| first.is_ascii_digit() || first == '.') {
        return None;
    }
    let sign = if text.starts_with('-') { "-" } else { "" };
    let digits = unsigned.replace('_', "").to_lowercase();
    let prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)];
    let whole = |(prefix, radix)| u64::from_str_radix(digits.strip_prefix(prefix)?, radix).ok();
    if let Some(number) = prefixes.into_iter().find_map(whole).filter(|_| !digits.contains('+')) {
        return Some(format!("{sign}{number}"));
    }
    let number = digits.parse::<f64>().ok().filter(|number| number.is_finite())?;
    let scientific = format!("{number:e}");
    let (mantissa, exponent) = scientific.split_once('e')?;
    Some(match exponent.parse::<i32>().ok()? {
        -4..6 => format!("{sign}{number}"),
        exponent => format!("{sign}{mantissa}e{exponent:+03}"),
    })
}

impl YamlNode {
    /// Returns the bytes that a copy takes. What is too deep counts as too large.
    fn size(&self, depth: usize) -> usize {
        let contents = match &self.value {
            _ if depth > MAX_DEPTH => MAX_COPIED,
            YamlValue::Null => 0,
            YamlValue::Text(text) => text.len(),
            YamlValue::List(items) | YamlValue::Map(items) => {
                items.iter().map(|item| item.size(depth + 1)).sum()
            }
        };
        size_of::<Self>() + self.key.len() + contents
    }

    /// Returns another entry at the same place.
    pub(super) fn entry(&self, key: &str, value: YamlValue) -> Self {
        YamlNode { key: key.to_owned(), place: self.place.clone(), tag: MergeTag::Merge, value }
    }

    pub(super) fn needs(&self, wanted: &str) -> ComposeError {
        self.place.error(format!("`{}` needs {wanted}", self.key))
    }

    pub(super) fn entries(&self) -> ComposeResult<&[Self]> {
        match &self.value {
            YamlValue::Null => Ok(&[]),
            YamlValue::Map(entries) => Ok(entries),
            _ => Err(self.needs("indented lines of the form `key: value`")),
        }
    }

    /// Returns the entries under a key, which may be absent.
    pub(super) fn entries_of(&self, key: &str) -> ComposeResult<&[Self]> {
        self.get(key).map_or(Ok(&[]), Self::entries)
    }

    /// Returns the elements of a list. Any other value stands for a list of one.
    pub(super) fn elements(&self) -> &[Self] {
        match &self.value {
            YamlValue::Null => &[],
            YamlValue::List(elements) => elements,
            _ => std::slice::from_ref(self),
        }
    }

    pub(super) fn elements_of(&self, key: &str) -> &[Self] {
        self.get(key).map_or(&[], Self::elements)
    }

    pub(super) fn children_mut(&mut self) -> &mut [Self] {
        match &mut self.value {
            YamlValue::List(children) | YamlValue::Map(children) => children,
            _ => &mut [],
        }
    }

    /// Returns the entry of a key, unless it is null.
    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        self.entries().ok()?.iter().find(|entry| entry.key == key && !matches!(entry.value, YamlValue::Null))
    }

    pub(super) fn get_mut(&mut self, key: &str) -> Option<&mut Self> {
        self.children_mut().iter_mut().find(|entry| entry.key == key)
    }

    pub(super) fn text(&self) -> ComposeResult<&str> {
        match &self.value {
            YamlValue::Text(text) => Ok(text),
            _ => Err(self.needs("a string here, in quotes if it has a colon or a bracket")),
        }
    }

    pub(super) fn text_of(&self, key: &str) -> ComposeResult<Option<&str>> {
        self.get(key).map(Self::text).transpose()
    }

    /// Returns the text under a key, unless it is absent or empty, as after the interpolation of an unset variable.
    pub(super) fn setting(&self, key: &str) -> ComposeResult<Option<String>> {
        Ok(self.text_of(key)?.filter(|text| !text.is_empty()).map(str::to_owned))
    }

    pub(super) fn required(&self, key: &str) -> ComposeResult<String> {
        self.setting(key)?.ok_or_else(|| self.needs(&format!("a `{key}`")))
    }

    pub(super) fn texts_of(&self, key: &str) -> ComposeResult<Vec<String>> {
        self.elements_of(key).iter().map(|element| element.text().map(str::to_owned)).collect()
    }

    pub(super) fn flag(&self, key: &str, default: bool) -> ComposeResult<bool> {
        let Some(entry) = self.get(key) else { return Ok(default) };
        match entry.text()?.to_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => Ok(true),
            "false" | "no" | "n" | "off" => Ok(false),
            _ => Err(entry.needs("true or false")),
        }
    }

    pub(super) fn count(&self, key: &str) -> ComposeResult<Option<u32>> {
        self.get(key)
            .map(|entry| entry.text()?.parse().map_err(|_| entry.needs("a whole number")))
            .transpose()
    }

    /// Applies an override: mappings merge, lists grow, and all else is replaced.
    pub(super) fn merge(&mut self, other: Self) {
        let merges = other.tag == MergeTag::Merge && self.tag != MergeTag::Reset;
        match (&mut self.value, other.value) {
            (_, YamlValue::Null) if merges => {}
            (YamlValue::List(own), YamlValue::List(more)) if merges => own.extend(more),
            (YamlValue::Map(own), YamlValue::Map(more)) if merges => {
                for entry in more {
                    match own.iter_mut().find(|own| own.key == entry.key) {
                        Some(own) => own.merge(entry),
                        None => own.push(entry),
                    }
                }
            }
            (_, value) => *self = YamlNode { value, ..other },
        }
    }

    /// Removes the values with `!reset`, once they have replaced what they override.
    pub(super) fn remove_resets(&mut self) {
        if let YamlValue::List(children) | YamlValue::Map(children) = &mut self.value {
            children.retain(|child| child.tag != MergeTag::Reset);
            children.iter_mut().for_each(Self::remove_resets);
        }
    }
}
