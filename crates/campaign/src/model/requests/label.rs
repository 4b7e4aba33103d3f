//! The name and the text of a span or an event, and which of them may leave the program.

use crate::base::markup::JsonString;
use seedfast_sim::otlp::ExportDecoder;
use std::borrow::Cow;
use std::cell::OnceCell;
use std::rc::Rc;

/// Maximum number of bytes of a name.
const MAX_NAME: usize = 64;
/// Maximum number of bytes of a text. Real values may have megabytes.
const MAX_TEXT: usize = 1000;
/// Maximum number of bytes of a text before masking. A cut can hide a secret from the mask, so this one lies far
/// beyond the cut of an exported text, and is exported only if masking removes most of the text.
pub const MAX_UNMASKED_TEXT: usize = 8 * MAX_TEXT;

/// What an export contains of described values.
#[derive(Clone)]
pub enum LabelPolicy {
    /// Their texts, after this function has masked the secrets in them.
    Values(fn(&str) -> String),
    /// Only the names that this decoder finds in the code.
    Names(Rc<dyn ExportDecoder>),
}

/// A request, a response, a message, an operation, a step or a logged line.
pub(crate) struct SpanLabel {
    /// It has no character that JSON escapes.
    pub(crate) name: Cow<'static, str>,
    text: Option<String>,
    /// Most labels are in no trace, and those of a batch are in many.
    encoded: OnceCell<JsonString>,
}

impl SpanLabel {
    pub(super) fn new(name: impl Into<Cow<'static, str>>, text: Option<String>) -> Self {
        let text = text.map(|text| clipped(text, MAX_UNMASKED_TEXT));
        SpanLabel { name: name.into(), text, encoded: OnceCell::new() }
    }
}

fn clipped(mut text: String, length: usize) -> String {
    if text.len() > length {
        text = format!("{}..", &text[..text.floor_char_boundary(length)]);
    }
    text
}

/// Returns the identifier with which a description begins. In the `Debug` form of an enum, it is the variant.
pub(super) fn leading_name(description: &str) -> Option<&str> {
    let end = description
        .bytes()
        .position(|byte| !matches!(byte, b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'_' | b'-' | 128..));
    let word = &description[..end.unwrap_or(description.len())];
    (word.starts_with(char::is_alphabetic) && word.len() <= MAX_NAME).then_some(word)
}

impl LabelPolicy {
    pub(super) fn label(&self, description: Option<String>, fallback: &'static str) -> SpanLabel {
        let name = description.as_deref().and_then(leading_name).filter(|name| match self {
            LabelPolicy::Values(_) => true,
            LabelPolicy::Names(decoder) => decoder.is_name(name),
        });
        let name = name.map_or(Cow::Borrowed(fallback), |name| name.to_owned().into());
        SpanLabel::new(name, description.filter(|_| self.has_values()))
    }

    pub(super) fn named(&self, name: &'static str, text: impl FnOnce() -> Option<String>) -> SpanLabel {
        SpanLabel::new(name, if self.has_values() { text() } else { None })
    }

    pub(super) fn has_values(&self) -> bool {
        matches!(self, LabelPolicy::Values(_))
    }

    /// Returns the masked text of a label.
    pub(crate) fn text<'a>(&self, label: &'a SpanLabel) -> Option<&'a JsonString> {
        let (LabelPolicy::Values(mask), Some(text)) = (self, &label.text) else { return None };
        Some(label.encoded.get_or_init(|| JsonString::new(&clipped(mask(text), MAX_TEXT))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_at_the_cut_of_a_text_is_masked() {
        let policy = LabelPolicy::Values(|text| text.replace("long secret", "***"));
        let before = "a".repeat(MAX_TEXT - 5);
        let label = policy.label(Some(format!("{before}long secret and more")), "request");
        assert_eq!(policy.text(&label), Some(&JsonString::new(&format!("{before}*** a.."))));
    }
}
