//! A violation as text: the operations, the crash points, what each crash left, and the broken rule.
//!
//! ```text
//! seedfast explore journal, format 1
//! sequence: 17
//! seed: 17
//! shape: relaxed8 copy 256 area 512 segment 512 segments 4
//! op: append promise slot 0 ballot 3 epoch 1 bytes 0 id 0
//! op: burst decided 0
//! op: settle
//! crash: power point 46 kept 0/1 48/1
//! crash: process point 3 draw 99
//! broken: J1
//! what: record 1 was acknowledged, and 0 is the last recovered
//! ```
//! The crashes are listed in order, each one inside the incarnation that follows the previous crash. A kept unit is
//! written as its offset and the index of the value that it holds, counted from the durable one. Lines that begin with
//! `#` are ignored.

use super::explorer::{Crash, CrashViolation, Explorer, Limits};
use super::sequence::{Sequence, Shape, Words};
use seedfast_crash_images::Choice;
use std::fmt;
use std::str::FromStr;

/// The first line of the format that this build writes, and the only format that it reads.
pub const FORMAT: &str = "seedfast explore journal, format 1";

/// A sequence, the crashes that lead to a violation, and the violation itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrashCase {
    /// The operations on the journal.
    pub sequence: Sequence,
    /// The crashes, the outermost first.
    pub path: Vec<Crash>,
    /// The broken rule, as [`Rule`](super::Rule) is displayed. It is empty if no rule was broken.
    pub broken: String,
    /// A description of the violation.
    pub what: String,
}

impl CrashCase {
    /// Creates the case of a violation.
    pub fn of(sequence: &Sequence, violation: &CrashViolation) -> Self {
        CrashCase {
            sequence: sequence.clone(),
            path: violation.path.clone(),
            broken: violation.wrong.rule.to_string(),
            what: violation.wrong.what.clone(),
        }
    }

    /// Replays the crashes through the sequence and returns the violation that they lead to, if any.
    pub fn replay(&self, limits: Limits) -> Option<CrashViolation> {
        Explorer::new(limits).replay(&self.sequence, &self.path).err()
    }
}

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Crash::Power { point, kept } => {
                write!(f, "power point {point} kept")?;
                if kept.is_empty() {
                    f.write_str(" nothing")?;
                }
                kept.iter().try_for_each(|choice| write!(f, " {}/{}", choice.at, choice.version))
            }
            Crash::Process { point, draw } => write!(f, "process point {point} draw {draw}"),
            Crash::Strike { after, strike } => write!(f, "strike after {after} {strike}"),
        }
    }
}

impl FromStr for Crash {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut words = Words::of(text);
        match words.next()? {
            "power" => {
                let point = words.named("point")?;
                if words.next()? != "kept" {
                    return Err("`kept` and what was kept are missing".to_owned());
                }
                let mut kept = Vec::new();
                while let Ok(word) = words.next() {
                    if word == "nothing" {
                        continue;
                    }
                    let parts = word.split_once('/').and_then(|(at, version)| {
                        Some(Choice { at: at.parse().ok()?, version: version.parse().ok()? })
                    });
                    kept.push(parts.ok_or_else(|| format!("`{word}` is not a unit; write OFFSET/VERSION"))?);
                }
                Ok(Crash::Power { point, kept })
            }
            "process" => {
                let crash = Crash::Process { point: words.named("point")?, draw: words.named("draw")? };
                words.end().map(|()| crash)
            }
            "strike" => {
                let after = words.named("after")?;
                Ok(Crash::Strike { after, strike: words.rest().parse()? })
            }
            other => Err(format!("`{other}` is not a kind of crash; there are power, process and strike")),
        }
    }
}

impl fmt::Display for CrashCase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{FORMAT}")?;
        writeln!(f, "sequence: {}", self.sequence.name)?;
        writeln!(f, "seed: {}", self.sequence.seed)?;
        writeln!(f, "shape: {}", self.sequence.shape)?;
        self.sequence.ops.iter().try_for_each(|op| writeln!(f, "op: {op}"))?;
        self.path.iter().try_for_each(|crash| writeln!(f, "crash: {crash}"))?;
        writeln!(f, "broken: {}", self.broken)?;
        writeln!(f, "what: {}", self.what)
    }
}

impl FromStr for CrashCase {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut lines = text.lines().enumerate().map(|(index, line)| (index + 1, line.trim()));
        match lines.next() {
            Some((_, FORMAT)) => {}
            _ => return Err(format!("line 1 is not `{FORMAT}`")),
        }
        let mut case = CrashCase {
            sequence: Sequence { name: String::new(), seed: 0, shape: Shape::disk(), ops: Vec::new() },
            path: Vec::new(),
            broken: String::new(),
            what: String::new(),
        };
        let mut shaped = false;
        for (number, line) in lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
            let (name, value) =
                line.split_once(':').ok_or_else(|| format!("line {number} has no `name: value`"))?;
            let value = value.trim();
            let wrong = |why: String| format!("line {number}: {why}");
            match name {
                "sequence" => case.sequence.name = value.to_owned(),
                "seed" => case.sequence.seed = value.parse().map_err(|_| wrong("no number".into()))?,
                "shape" => (case.sequence.shape, shaped) = (value.parse().map_err(wrong)?, true),
                "op" => case.sequence.ops.push(value.parse().map_err(wrong)?),
                "crash" => case.path.push(value.parse().map_err(wrong)?),
                "broken" => case.broken = value.to_owned(),
                "what" => case.what = value.to_owned(),
                other => return Err(wrong(format!("there is no line called `{other}`"))),
            }
        }
        if shaped { Ok(case) } else { Err("the line `shape: ...` is missing".to_owned()) }
    }
}
