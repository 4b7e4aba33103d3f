//! The rows of a timeline. The report of a run and the finding of an exploration each select what these show.

pub(crate) use seedfast_campaign::duration::time;
use seedfast_campaign::mask_data;
use seedfast_sim::explanation::ProgramAction;

/// Maximum number of bytes of a line or a request, and of a reply.
pub(crate) const TEXT_WIDTH: usize = 150;
const REPLY_WIDTH: usize = 100;
/// Maximum width of the requests whose outcomes are aligned.
const ALIGNED: usize = 52;

/// A place in the order of all actions and events of sockets.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StoryMoment {
    /// The index of an action, and a position among the events of sockets at that index.
    pub(crate) order: (usize, usize),
    /// The simulated time in nanoseconds.
    pub(crate) at: u64,
}

impl StoryMoment {
    /// A moment after all others.
    pub(crate) const NEVER: Self = StoryMoment { order: (usize::MAX, 0), at: u64::MAX };

    /// Returns the moment of the action with this index.
    pub(crate) fn of_action(index: usize, action: &ProgramAction) -> Self {
        StoryMoment { order: (index, usize::MAX), at: action.at }
    }
}

/// One line of a timeline.
pub(crate) struct StoryRow {
    /// Its place in the timeline.
    pub(crate) moment: StoryMoment,
    /// Whether rows before it were left out.
    pub(crate) follows_omission: bool,
    who: String,
    text: String,
    /// The reply or the result, which may be empty.
    pub(crate) outcome: String,
}

impl StoryRow {
    /// Creates the row in which the host `who` does `text`.
    pub(crate) fn new(moment: StoryMoment, who: String, text: String, outcome: String) -> Self {
        StoryRow { moment, follows_omission: false, who, text, outcome }
    }
}

/// Formats rows so that their hosts and their outcomes form columns.
pub(crate) fn aligned(rows: &[StoryRow]) -> Vec<String> {
    let hosts = rows.iter().map(|row| row.who.len()).max().unwrap_or(0);
    let texts = rows.iter().filter(|row| !row.outcome.is_empty()).map(|row| row.text.len());
    let width = texts.filter(|width| *width <= ALIGNED).max().unwrap_or(0);
    let line = |StoryRow { moment, follows_omission, who, text, outcome }: &StoryRow| {
        let mark = if *follows_omission { ".." } else { "  " };
        format!("{mark}{:>9}  {who:hosts$}  {text:width$}  {}", time(moment.at), outcome.trim_start())
            .trim_end()
            .to_owned()
    };
    rows.iter().map(line).collect()
}

/// Returns the label of a connection: `(a)` to `(z)`, and then `(a2)`.
pub(crate) fn letter(number: usize) -> String {
    let round = if number < 26 { String::new() } else { (number / 26 + 1).to_string() };
    format!("({}{round})", char::from(b'a' + (number % 26) as u8))
}

/// Formats a reply as an outcome. Of a long one, it keeps the part around `values`.
pub(crate) fn reply_text(reply: &str, values: &[String]) -> String {
    format!("=> {}", excerpt(reply, values, REPLY_WIDTH))
}

/// Whether a word is a number that is likely to occur by chance.
pub(crate) fn is_small_number(word: &str) -> bool {
    word.len() <= 3 && word.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns the places at which a value occurs in a text, other than as a part of a longer number.
pub(crate) fn occurrences(text: &str, value: &str) -> impl Iterator<Item = usize> {
    let continues =
        move |c: char| c.is_ascii_digit() || (is_small_number(value) && (c.is_alphabetic() || c == '.'));
    let places = text.match_indices(value).map(|(at, _)| at);
    places.filter(move |at| {
        !text[..*at].trim_end_matches('n').ends_with(continues)
            && !text[at + value.len()..].starts_with(continues)
    })
}

/// Shortens a text to about `width` bytes: its beginning, and the part with the first of the values that it has, or
/// else its end.
pub(crate) fn excerpt(text: &str, values: &[String], width: usize) -> String {
    // A secret that was cut could not be masked later.
    let text = &*mask_data(text);
    if text.len() <= width {
        return text.to_owned();
    }
    let head = text.floor_char_boundary(width / 2);
    let length = width - head;
    let found = values.iter().find_map(|value| {
        Some(occurrences(text, value).find(|at| at + value.len() > head)? + value.len() / 2)
    });
    let start = found.unwrap_or(usize::MAX).saturating_sub(length / 2).clamp(head, text.len() - length);
    let part = text.floor_char_boundary(start)..text.floor_char_boundary(start + length);
    let gap = if part.start > head { " .. " } else { "" };
    let rest = if part.end < text.len() { " .." } else { "" };
    [&text[..head], gap, &text[part], rest].concat()
}
