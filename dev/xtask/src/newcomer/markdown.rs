//! Finds the code in a page of the manual, where backticks mark nothing else and are never nested.

/// A fenced block, or a span of code within a sentence.
pub(super) struct CodeSample<'a> {
    /// The language of a block, which may be empty; `None` for a span.
    pub(super) language: Option<&'a str>,
    pub(super) text: String,
}

/// Returns the code of a page, in order.
pub(super) fn samples(page: &str) -> Vec<CodeSample<'_>> {
    let mut samples = Vec::new();
    for (index, part) in page.split("```").enumerate() {
        if index % 2 == 0 {
            let spans = part.split('`').skip(1).step_by(2);
            samples.extend(spans.map(|span| CodeSample { language: None, text: span.replace('\n', " ") }));
        } else if let Some((language, text)) = part.split_once('\n') {
            samples.push(CodeSample { language: Some(language.trim()), text: text.into() });
        }
    }
    samples
}

/// Returns the blocks of a page that are written in `language`.
pub(crate) fn blocks(page: &str, language: &str) -> Vec<String> {
    let wanted = samples(page).into_iter().filter(|sample| sample.language == Some(language));
    wanted.map(|sample| sample.text).collect()
}
