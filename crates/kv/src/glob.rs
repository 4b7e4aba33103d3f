//! The glob patterns of Redis: `*`, `?`, `[abc]`, `[^a-c]`, and `\` before a byte that stands for itself.
//!
//! Every pattern is valid, and the odd ones mean what they do in Redis 7: a class without `]` extends to the end, a
//! range may be reversed and compares signed bytes, and only the patterns `` and `*` match the empty name.

/// Returns whether `name` matches `pattern`, or `None` if that takes more than `steps`, which is reduced by the bytes
/// of the pattern that were read. These are at most the product of both lengths, each plus one.
pub(crate) fn matches(pattern: &[u8], name: &[u8], steps: &mut usize) -> Option<bool> {
    if name.is_empty() {
        return Some(matches!(pattern, b"" | b"*"));
    }
    let (mut pattern, mut name) = (pattern, name);
    // The rest of the pattern after the last star, and the rest of the name after what that star matches. Earlier stars
    // are never retried, because the last one can match whatever they could.
    let mut retry: Option<(&[u8], &[u8])> = None;
    loop {
        let (is_match, rest) = match (pattern, name) {
            ([], []) | ([b'*'], _) => return Some(true),
            ([b'*', rest @ ..], _) => {
                *steps = steps.checked_sub(1)?;
                (pattern, retry) = (rest, Some((rest, name)));
                continue;
            }
            (_, []) => return Some(false),
            ([], _) => (false, pattern),
            ([b'?', rest @ ..], _) => (true, rest),
            ([b'[', b'^', class @ ..], [byte, ..]) => {
                let (is_member, rest) = contains(class, *byte);
                (!is_member, rest)
            }
            ([b'[', class @ ..], [byte, ..]) => contains(class, *byte),
            ([b'\\', literal, rest @ ..] | [literal, rest @ ..], [byte, ..]) => (literal == byte, rest),
        };
        *steps = steps.checked_sub(pattern.len() - rest.len())?;
        if is_match {
            (pattern, name) = (rest, &name[1..]);
        } else if let Some((after_star, [_, shorter @ ..])) = retry {
            (pattern, name, retry) = (after_star, shorter, Some((after_star, shorter)));
        } else {
            return Some(false);
        }
    }
}

/// Returns whether the class at the start of `class` contains `byte`, and the pattern after the class.
fn contains(mut class: &[u8], byte: u8) -> (bool, &[u8]) {
    let mut is_member = false;
    loop {
        let (from, to, rest) = match class {
            [] => return (is_member, class),
            [b']', rest @ ..] => return (is_member, rest),
            [b'\\', only, rest @ ..] => (only, only, rest),
            [from, b'-', to, rest @ ..] => (from, to, rest),
            [only, rest @ ..] => (only, only, rest),
        };
        let (from, to) = (from.cast_signed(), to.cast_signed());
        is_member |= (from.min(to)..=from.max(to)).contains(&byte.cast_signed());
        class = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_work_is_bounded_by_the_product_of_the_lengths() {
        let name = "a".repeat(300);
        for pattern in
            ["a*".repeat(100) + "b", "*".repeat(200) + "b", ["*", &"[a]".repeat(100), "b"].concat()]
        {
            let mut steps = (pattern.len() + 1) * (name.len() + 1);
            assert_eq!(matches(pattern.as_bytes(), name.as_bytes(), &mut steps), Some(false), "{pattern}");
            assert_eq!(matches(pattern.as_bytes(), name.as_bytes(), &mut 100), None, "{pattern}");
        }
    }
}
