//! The numbers that [`LineRule::NeverDecreases`](super::LineRule::NeverDecreases) compares.

/// The parts of a number such as `17-0`, each with its whole part and its fraction. A float would round 64-bit integers.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PrintedNumber(Vec<(i128, i128)>);

fn part(text: &str) -> Option<(i128, i128)> {
    if let Some(digits) = text.strip_prefix("0x") {
        return Some((i128::from_str_radix(digits, 16).ok()?, 0));
    }
    // An exponent needs its sign or a point, because `1e5` may be hexadecimal.
    if text.contains(['e', 'E']) && text.contains(['.', '+', '-']) {
        return part(&text.parse::<f64>().ok()?.to_string());
    }
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let fraction: i128 = format!("0{fraction:0<30.30}").parse().ok()?;
    Some((whole.parse().ok()?, if text.starts_with('-') { -fraction } else { fraction }))
}

/// Returns the first word without the punctuation around it, unless its digits are grouped by commas.
fn first_word(text: &str) -> Option<&str> {
    let text = text.trim_start_matches([' ', '\t', '"', '\'', '=', ':']);
    let (word, rest) =
        text.split_at(text.find(|letter| " \t,;\"')]}".contains(letter)).unwrap_or(text.len()));
    (!matches!(rest.as_bytes(), [b',', b'0'..=b'9', ..])).then(|| word.trim_end_matches(['.', ':', 'Z']))
}

impl PrintedNumber {
    /// Reads the number with which each part of a key begins.
    pub(super) fn parse(key: &str) -> Option<Self> {
        let mut parts = Vec::new();
        for text in key.split('\n') {
            let word = first_word(text)?;
            match part(word) {
                Some(only) => parts.push(only),
                None => parts.extend(word.split(['-', ':', '/', 'T']).map(part).collect::<Option<Vec<_>>>()?),
            }
        }
        Some(PrintedNumber(parts))
    }
}
