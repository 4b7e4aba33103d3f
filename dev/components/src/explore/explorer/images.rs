//! Recovers from one crash image, judges the result, and decides whether to crash again inside that recovery.

use super::{ALIKE, Crash, Explorer, NestingLevel, ONE_OF, panic_message};
use crate::explore::ledger::{BrokenRule, Demand, RecoverySummary, Rule, wrong};
use crate::explore::quick::Quick;
use crate::explore::strike;
use seedfast_crash_images::Image;
use std::panic::{AssertUnwindSafe, catch_unwind};

impl Explorer {
    /// Judges one image of a power loss at level `l`.
    #[inline]
    pub(super) fn image(&mut self, l: usize, image: &mut Image) -> Result<(), BrokenRule> {
        self.tally.visited += 1;
        if let Some(known) = self.seen.get(image.hash()) {
            let outcome = &self.outcomes[known as usize];
            return self.ledger.satisfies(outcome, &self.demand);
        }
        self.images += 1;
        self.tally.images += 1;
        self.tally.by_depth[l.min(3)] += 1;
        let hash = image.hash();
        let (outcome, repairs) = self.judge(hash, image.bytes_mut(), false)?;
        let key = outcome.key();
        let number = self.numbers.get(key).unwrap_or_else(|| {
            self.outcomes.push(outcome);
            self.outcomes.len() as u32 - 1
        });
        self.numbers.insert(key, number);
        self.seen.insert(hash, number);
        if l < self.limits.depth as usize && self.is_worth_crashing(l, &outcome, repairs, hash) {
            let mut next = self.take_level(l + 1);
            next.run.machine.power_on(image.bytes());
            // The caller that built the image adds the real crash to the path, so the placeholder is removed here.
            let before = self.path.len();
            let result = self.nest(next, l + 1, Crash::Process { point: 0, draw: 0 });
            if result.is_err() && self.path.len() > before {
                self.path.remove(0);
            }
            result?;
        }
        Ok(())
    }

    /// Whether to crash the recovery of an image. It is done for the first few recoveries that have the same outcome
    /// and write to the same places, and for a few of the others.
    fn is_worth_crashing(&mut self, l: usize, outcome: &RecoverySummary, repairs: u128, hash: u128) -> bool {
        if repairs == 0 {
            return false;
        }
        let key = repairs ^ u128::from(outcome.last) << 64 ^ u128::from(l as u64 + 1) << 120;
        let times = self.crashed.get(key).unwrap_or(0);
        let enough = if l == 0 { times >= ALIKE } else { times > 0 || hash as u32 & 15 != 0 };
        if enough && (l > 0 || hash as u32 & ONE_OF != 0) {
            return false;
        }
        self.crashed.insert(key, times + 1);
        true
    }

    /// Recovers from an image and judges the result. Returns the outcome and a hash of the repaired places, which is
    /// zero if nothing was repaired. The bytes are restored before it returns.
    fn judge(
        &mut self,
        hash: u128,
        bytes: &mut [u8],
        thorough: bool,
    ) -> Result<(RecoverySummary, u128), BrokenRule> {
        let shape = self.shape;
        self.tally.recoveries += 1;
        let recovered =
            catch_unwind(AssertUnwindSafe(|| self.quick.recover(bytes, &shape, &self.ledger, &self.demand)));
        let recovered = recovered.unwrap_or_else(|panic| {
            self.quick = Quick::default();
            wrong(Rule::Panic, panic_message(&*panic))
        });
        self.tally.rows(self.quick.rows);
        let (journal, outcome) = match recovered {
            Ok(recovered) => recovered,
            Err(wrong) => {
                self.quick.changes.undo(bytes);
                return Err(wrong);
            }
        };
        let (repaired, repairs) = (hash ^ self.quick.changes.difference(), self.quick.changes.places());
        // Many images become equal after their repair, so each repaired image is tested once. Of the images that needed
        // no repair, one in eight is tested.
        let asked = thorough || repairs != 0 || hash as u8 & 7 == 0;
        let mut result = Ok(());
        if asked && (self.went_on.insert(repaired, 0) || thorough) {
            self.tally.recoveries += 1;
            let ran = catch_unwind(AssertUnwindSafe(|| {
                self.quick.goes_on(bytes, &shape, &mut self.ledger, journal, &outcome)
            }));
            result = ran.unwrap_or_else(|panic| {
                self.quick = Quick::default();
                wrong(Rule::Panic, panic_message(&*panic))
            });
        }
        self.quick.changes.undo(bytes);
        result.map(|()| (outcome, repairs))
    }

    /// During a replay, executes the crash that the path lists for this point, if there is one.
    pub(super) fn follow(&mut self, level: &mut NestingLevel, l: usize) -> Result<(), BrokenRule> {
        let Some(target) = &self.target else { return Ok(()) };
        let Some(crash) = target.get(l).cloned() else { return Ok(()) };
        match &crash {
            Crash::Power { point, kept } if *point == level.points => {
                let medium = &level.run.machine.medium;
                medium.space(&mut level.space);
                level.image.begin(medium.durable(), medium.durable_hash());
                level.space.build(kept, &mut level.image);
                let hash = level.image.hash();
                self.judge(hash, level.image.bytes_mut(), true)?;
                let mut next = self.take_level(l + 1);
                next.run.machine.power_on(level.image.bytes());
                self.nest(next, l + 1, crash)
            }
            Crash::Process { point, .. } if *point == level.points => self.die(level, l, crash),
            _ => Ok(()),
        }
    }

    /// Damages the device at rest.
    pub(super) fn strikes(&mut self, level: &NestingLevel, after: u64) -> Result<(), BrokenRule> {
        if !self.limits.strikes {
            return Ok(());
        }
        if self.demand.acked > self.rests[0] {
            self.rests = [self.demand.acked, self.rests[0]];
        }
        let mut bytes = level.run.machine.medium.visible().to_vec();
        // A log that is never idle has no idle mark that confirms its newest group, so that group is not damaged.
        let spared = level.run.unmarked();
        let past = std::mem::take(&mut self.past);
        let demand = Demand { struck: true, ..self.demand };
        let result = match &self.target {
            None => {
                let draws = self.draws(50).part(after);
                strike::all(self, &mut bytes, &past, spared, &demand, draws)
            }
            Some(target) => match target.first().cloned() {
                Some(Crash::Strike { after: at, strike }) if at == after => {
                    strike::one(self, &mut bytes, &past, &demand, &strike).map_err(|wrong| (wrong, strike))
                }
                _ => Ok(()),
            },
        };
        self.past = past;
        if self.past.last() != Some(&bytes) {
            self.past.push(bytes);
        }
        result.map_err(|(wrong, strike)| {
            self.blame(0, Crash::Strike { after, strike });
            wrong
        })
    }
}
