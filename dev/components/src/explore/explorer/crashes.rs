//! The crashes at one point of a sequence: of the process, and of the power with every image that it can leave.

use super::{ALL, CRASHES, Crash, DRAWN, Explorer, IMAGES, NestingLevel, POWER, WORK, draw_image};
use crate::explore::ledger::{BrokenRule, Rule, wrong};
use crate::explore::sequence::AppendKind;
use seedfast_crash_images::ImageSelection;
use std::ops::ControlFlow;

impl Explorer {
    /// Explores a crash point: every image of a power loss within `scope`, and a crash of the process.
    pub(super) fn point(
        &mut self,
        level: &mut NestingLevel,
        l: usize,
        scope: Option<ImageSelection>,
    ) -> Result<(), BrokenRule> {
        let after_store = level.dirty;
        level.points += 1;
        self.tally.crash_points += 1;
        if level.run.is_running() {
            self.demand.state_to = self.ledger.newest_state();
            if self.limits.too_strict {
                self.demand.acked = self.ledger.last();
            }
        }
        if self.target.is_some() {
            return self.follow(level, l);
        }
        if l > self.limits.depth as usize || self.is_over() {
            return Ok(());
        }
        if self.limits.share < ALL {
            if self.draws(IMAGES + l as u64).part(level.points).chance(7, self.limits.share) {
                self.some_images(level, l)?;
            }
        } else if let Some(scope) = scope {
            let mut space = std::mem::take(&mut level.space);
            let mut image = std::mem::take(&mut level.image);
            let medium = &level.run.machine.medium;
            medium.space(&mut space);
            image.begin(medium.durable(), medium.durable_hash());
            let draws = self.draws(IMAGES + l as u64).part(level.points);
            let points = level.points;
            let way = space.visit(scope, draws, &mut image, |space, image| match self.image(l, image) {
                Ok(()) if self.is_over() => ControlFlow::Break(Ok(())),
                Ok(()) => ControlFlow::Continue(()),
                Err(wrong) => {
                    let crash = Crash::Power { point: points, kept: space.choices(image) };
                    self.blame(l, crash);
                    ControlFlow::Break(Err(wrong))
                }
            });
            (level.space, level.image) = (space, image);
            if let ControlFlow::Break(Err(wrong)) = way {
                return Err(wrong);
            }
        }
        if l < self.limits.depth as usize {
            self.process(level, l, after_store)?;
        }
        Ok(())
    }

    /// Judges a few random images of a power loss at this point.
    fn some_images(&mut self, level: &mut NestingLevel, l: usize) -> Result<(), BrokenRule> {
        let medium = &level.run.machine.medium;
        medium.space(&mut level.space);
        let draws = self.draws(IMAGES + l as u64).part(level.points);
        for number in 0..DRAWN {
            let kept = draw_image(medium, &level.space, draws.part(number), &mut level.image);
            let result = self.image(l, &mut level.image);
            result.inspect_err(|_| self.blame(l, Crash::Power { point: level.points, kept }))?;
        }
        Ok(())
    }

    /// Crashes the process at this point, if the point is among those drawn for it.
    fn process(&mut self, level: &mut NestingLevel, l: usize, after_store: bool) -> Result<(), BrokenRule> {
        let draws = self.draws(CRASHES + l as u64).part(level.points);
        // The visible state after a store was already judged as an image. The other kinds of crash point are rare.
        let share = match (l, after_store) {
            _ if self.limits.share < ALL => self.limits.share,
            (0, true) => 60_000,
            (0, false) => 1_000_000,
            (_, true) => 1_000,
            (_, false) => 20_000,
        };
        if !draws.chance(0, share) {
            return Ok(());
        }
        let crash = Crash::Process { point: level.points, draw: draws.bits(1) >> 32 };
        self.die(level, l, crash)
    }

    pub(super) fn die(&mut self, level: &NestingLevel, l: usize, crash: Crash) -> Result<(), BrokenRule> {
        let Crash::Process { draw, .. } = crash else { return Ok(()) };
        let mut next = self.take_level(l + 1);
        next.run.machine.take_over(&level.run.machine, self.draws(POWER).part(draw));
        self.nest(next, l + 1, crash)
    }

    /// Runs one incarnation on its own machine, from recovery to a little work afterwards, with crashes inside.
    pub(super) fn nest(
        &mut self,
        mut level: Box<NestingLevel>,
        l: usize,
        crash: Crash,
    ) -> Result<(), BrokenRule> {
        let demand = self.demand;
        self.tally.recoveries += 1;
        self.tally.nested += 1;
        level.run.start();
        let mut result = self.recover(&mut level, l);
        if result.is_ok() && level.run.is_running() {
            let stash = self.ledger.branch(&self.demand);
            result = self.work(&mut level, l);
            self.ledger.rejoin(stash);
        }
        self.demand = demand;
        self.levels[l] = Some(level);
        if result.is_err() {
            self.blame(l - 1, crash);
        }
        result
    }

    /// Uses a recovered journal: appends one promise, makes it durable, and occasionally writes a checkpoint.
    fn work(&mut self, level: &mut NestingLevel, l: usize) -> Result<(), BrokenRule> {
        level.working = true;
        self.point(level, l, Some(ImageSelection::All))?;
        let (ballot, number) = (self.ledger.promised() + 1, self.ledger.last() + 1);
        level.run.append(&mut self.ledger, AppendKind::Promise, (0, ballot, 1), 0, 0)?;
        level.run.burst(&mut self.ledger, 0, false)?;
        self.raise(level, l)?;
        self.settle(level, l)?;
        if self.draws(WORK).part(level.points).chance(l as u64, 250_000) {
            let epoch = 1_000_000 + self.ledger.newest_state() as u32;
            level.run.configure(&mut self.ledger, epoch, 9);
            self.settle(level, l)?;
        }
        let is_full = level.run.is_full();
        if self.demand.acked < number && !is_full {
            return wrong(
                Rule::GoesOn,
                format!("record {number} was appended after a recovery, but never became durable"),
            );
        }
        Ok(())
    }

    /// Prepends a crash to the path of a violation that was found at a deeper level.
    pub(super) fn blame(&mut self, l: usize, crash: Crash) {
        if self.target.is_none() {
            debug_assert!(l < 8, "a path is short");
            self.path.insert(0, crash);
        }
    }
}
