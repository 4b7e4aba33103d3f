//! The place in the code that the remark of a preemption names. Bundles have it only as this text.

/// The place of a preemption, such as ``after `write`, at main.go:14 in main.redeem, inside log.Printf``.
#[derive(Clone, Copy, Debug)]
pub struct SwitchPlace<'a>(pub &'a str);

/// One part of a [`SwitchPlace`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SwitchPlacePart<'a> {
    /// The name of a system call.
    Call(&'a str),
    /// A function that is named without a line, such as that of a library.
    Function(&'a str),
    /// A line with its function.
    Line(&'a str),
}

impl<'a> SwitchPlace<'a> {
    /// Returns `None` if the run that wrote the remark has not looked the place up.
    pub fn of_remark(remark: &'a str) -> Option<Self> {
        remark.split_once(", ").map(|(_, place)| Self(place))
    }

    /// Returns its text without the lines and addresses, which any edit moves, and without the side of a call.
    pub fn without_numbers(self) -> String {
        let mut parts = self.0.trim_start_matches("before ").trim_start_matches("after ").split("+0x");
        let first = parts.next().into_iter();
        let text: String =
            first.chain(parts.map(|part| part.trim_start_matches(|c: char| c.is_ascii_hexdigit()))).collect();
        text.replace(|c: char| c.is_ascii_digit(), "")
    }

    /// Returns its parts in the order of the text.
    pub fn parts(self) -> impl Iterator<Item = SwitchPlacePart<'a>> {
        self.0.split(", ").map(|part| match part.strip_suffix('`').and_then(|part| part.split_once('`')) {
            Some((_, call)) => SwitchPlacePart::Call(call),
            None if part.starts_with("in") => SwitchPlacePart::Function(part),
            None => SwitchPlacePart::Line(part),
        })
    }
}
