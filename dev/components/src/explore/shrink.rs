//! Shrinks a violation: removes operations, makes them smaller and drops kept units, while the same rule is still
//! broken.

use super::case::CrashCase;
use super::explorer::{Crash, CrashViolation, Explorer, Limits};
use super::sequence::{Op, Sequence};

/// Maximum number of shorter sequences that are explored during a shrink.
const TRIES: u32 = 120;

struct Shrinker {
    explorer: Explorer,
    best: CrashCase,
    tries: u32,
}

/// Returns the smallest case found that breaks the same rule. `images` is the number of images that it took to find the
/// violation. It bounds each exploration, so that little time is spent on sequences without a violation.
pub fn shrink(case: &CrashCase, limits: Limits, images: u64) -> CrashCase {
    let limits = Limits { images: images.saturating_mul(2).max(20_000).min(limits.images), ..limits };
    let mut shrinker = Shrinker { explorer: Explorer::new(limits), best: case.clone(), tries: TRIES };
    shrinker.fewer_operations();
    shrinker.smaller_operations();
    shrinker.fewer_units();
    shrinker.best
}

impl Shrinker {
    /// Explores a sequence. If it breaks the same rule, it becomes the best case.
    fn tries(&mut self, ops: Vec<Op>) -> bool {
        if self.tries == 0 {
            return false;
        }
        self.tries -= 1;
        let sequence = Sequence { ops, ..self.best.sequence.clone() };
        match self.explorer.explore(&sequence) {
            Err(violation) if violation.wrong.rule.to_string() == self.best.broken => {
                self.best = CrashCase::of(&sequence, &violation);
                true
            }
            _ => false,
        }
    }

    fn fewer_operations(&mut self) {
        let mut chunk = self.best.sequence.ops.len() / 2;
        while chunk > 0 {
            let mut at = 0;
            while at < self.best.sequence.ops.len() && self.tries > 0 {
                let mut ops = self.best.sequence.ops.clone();
                ops.drain(at..(at + chunk).min(ops.len()));
                if ops.is_empty() || !self.tries(ops) {
                    at += chunk;
                }
            }
            chunk /= 2;
        }
    }

    fn smaller_operations(&mut self) {
        for at in 0..self.best.sequence.ops.len() {
            let mut ops = self.best.sequence.ops.clone();
            match &mut ops[at] {
                Op::Append { bytes, .. } if *bytes > 0 => *bytes = 0,
                Op::Snapshot { pieces, .. } if pieces.len() > 1 => pieces.truncate(1),
                _ => continue,
            }
            self.tries(ops);
        }
    }

    /// Removes kept units as long as the path still leads to the same broken rule.
    fn fewer_units(&mut self) {
        for crash in 0..self.best.path.len() {
            let Crash::Power { kept, .. } = &self.best.path[crash] else { continue };
            let mut unit = kept.len();
            while unit > 0 {
                unit -= 1;
                let mut path = self.best.path.clone();
                if let Crash::Power { kept, .. } = &mut path[crash] {
                    kept.remove(unit);
                }
                let replayed = self.explorer.replay(&self.best.sequence, &path);
                if let Err(CrashViolation { wrong, .. }) = replayed
                    && wrong.rule.to_string() == self.best.broken
                {
                    self.best = CrashCase { path, what: wrong.what, ..self.best.clone() };
                }
            }
        }
    }
}
