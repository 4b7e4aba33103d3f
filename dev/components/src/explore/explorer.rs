//! The explorer runs a sequence on a recording machine, stops at every point where a crash can occur, and judges every
//! device image that the crash may leave.

mod crashes;
mod images;

use super::journal_run::{JournalRun, RunEvent, RunPhase};
use super::ledger::{BrokenRule, Demand, JournalModel, RecoverySummary, Rule, wrong};
use super::machine::DeviceError;
use super::quick::{Quick, identity};
use super::sequence::{CAPACITY, Op, Sequence, Shape};
use super::tally::ExplorerTally;
use seedfast_core::journal::format;
use seedfast_crash_images::{Choice, Image, ImageSelection, Medium, Space, VisitedImages};
use seedfast_sim::draw::KeyedDraws;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// More bursts than any explored journal needs to become idle.
const MOST_BURSTS: usize = 1_000;

/// Purposes of random draws. Each purpose has its own independent stream.
const STEPS: u64 = 10;
const IMAGES: u64 = 20;
const CRASHES: u64 = 30;
const POWER: u64 = 40;
const WORK: u64 = 60;

/// The share that selects all crash points, in parts per million.
pub(super) const ALL: u32 = 1_000_000;
/// Number of images drawn at a crash point when only a share of the crash points is explored.
const DRAWN: u64 = 12;

/// Number of recoveries with the same outcome and the same repaired places that are crashed at depth 0. Of the further
/// ones, one in `ONE_OF` + 1 is crashed.
const ALIKE: u32 = 1;
const ONE_OF: u32 = 0xfff;

/// One crash on the path to a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Crash {
    /// Power is lost at a crash point, counted from 1 within the incarnation. The listed units keep a value that was
    /// written but not yet durable.
    Power {
        /// The crash point.
        point: u64,
        /// The units that keep a written value.
        kept: Vec<Choice>,
    },
    /// The process crashes at a crash point. `draw` determines what happens to a disk's writes in flight.
    Process {
        /// The crash point.
        point: u64,
        /// The key of the random draws.
        draw: u64,
    },
    /// The device is damaged at rest, after `after` operations of the sequence.
    Strike {
        /// Number of operations that completed before the damage.
        after: u64,
        /// The damage.
        strike: super::strike::Strike,
    },
}

/// The bounds of an exploration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of nested crashes inside recoveries, each inside the recovery from the previous one.
    pub depth: u32,
    /// Maximum number of images explored per sequence.
    pub images: u64,
    /// Whether devices are also damaged at rest.
    pub strikes: bool,
    /// Share of crash points at which images are built, in parts per million. Below one million, only a few random
    /// images are built at each chosen point, and the same share of units is damaged at rest.
    pub share: u32,
    /// Whether a record counts as acknowledged as soon as it is appended. No journal can satisfy that, so this option
    /// tests the explorer itself.
    pub too_strict: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Limits { depth: 2, images: 2_000_000, strikes: true, share: ALL, too_strict: false }
    }
}

/// A violation and the crashes that lead to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrashViolation {
    /// The broken rule.
    pub wrong: BrokenRule,
    /// The crashes that lead to the violation, the outermost first. It is empty if the sequence itself broke the rule.
    pub path: Vec<Crash>,
}

/// The recording machine of one nesting depth. A path has one level for each of its crashes.
struct NestingLevel {
    run: JournalRun,
    space: Space,
    image: Image,
    /// Number of crash points in this incarnation so far.
    points: u64,
    /// Whether a store happened since the whole image space was last explored.
    dirty: bool,
    /// Whether the recovered journal is being used. In that phase the whole image space is explored only before each
    /// fence.
    working: bool,
}

impl NestingLevel {
    fn new(shape: Shape) -> Self {
        NestingLevel {
            run: JournalRun::new(shape),
            space: Space::default(),
            image: Image::default(),
            points: 0,
            dirty: false,
            working: false,
        }
    }
}

/// Explores sequences one after another and reuses its buffers.
pub struct Explorer {
    pub(super) limits: Limits,
    pub(super) shape: Shape,
    seed: u64,
    pub(super) ledger: JournalModel,
    demand: Demand,
    levels: Vec<Option<Box<NestingLevel>>>,
    pub(super) quick: Quick,
    seen: VisitedImages,
    outcomes: Vec<RecoverySummary>,
    /// The index of each outcome in `outcomes`, by its key.
    numbers: VisitedImages,
    /// Repaired images on which the journal was shown to continue. `crashed` counts the recoveries that were crashed.
    went_on: VisitedImages,
    crashed: VisitedImages,
    /// The crashes on the path to the violation, the outermost first.
    path: Vec<Crash>,
    /// A path to replay instead of exploring.
    target: Option<Vec<Crash>>,
    pub(super) tally: ExplorerTally,
    /// Number of distinct images of this sequence so far.
    images: u64,
    scratch: Option<Box<NestingLevel>>,
    past: Vec<Vec<u8>>,
    /// The numbers of the last records in this incarnation's newest idle periods, the newest first. They differ, so
    /// that the two copies of the mark name them, or later records.
    pub(super) rests: [u64; 2],
}

impl Explorer {
    /// Creates an explorer with these limits.
    pub fn new(limits: Limits) -> Self {
        Explorer {
            limits,
            shape: Shape::disk(),
            seed: 0,
            ledger: JournalModel::default(),
            demand: Demand::default(),
            levels: Vec::new(),
            quick: Quick::default(),
            seen: VisitedImages::default(),
            outcomes: Vec::new(),
            numbers: VisitedImages::default(),
            went_on: VisitedImages::default(),
            crashed: VisitedImages::default(),
            path: Vec::new(),
            target: None,
            tally: ExplorerTally::default(),
            images: 0,
            scratch: None,
            past: Vec::new(),
            rests: [0; 2],
        }
    }

    /// Returns the counters collected since the last call and resets them.
    pub fn take_tally(&mut self) -> ExplorerTally {
        std::mem::take(&mut self.tally)
    }

    /// Explores a sequence.
    ///
    /// # Errors
    /// The first violation.
    pub fn explore(&mut self, sequence: &Sequence) -> Result<(), CrashViolation> {
        self.target = None;
        self.run(sequence)
    }

    /// Replays one path of crashes through a sequence.
    ///
    /// # Errors
    /// The violation that the path leads to.
    pub fn replay(&mut self, sequence: &Sequence, path: &[Crash]) -> Result<(), CrashViolation> {
        self.target = Some(path.to_vec());
        self.run(sequence)
    }

    fn run(&mut self, sequence: &Sequence) -> Result<(), CrashViolation> {
        let ran = catch_unwind(AssertUnwindSafe(|| self.story(sequence)));
        let result = match ran {
            Ok(result) => result,
            Err(panic) => {
                // The panic may have left these buffers in an inconsistent state, so they are created anew.
                self.levels.clear();
                self.scratch = None;
                self.quick = Quick::default();
                wrong(Rule::Panic, panic_message(&*panic))
            }
        };
        self.tally.sequences += 1;
        self.tally.violations += u64::from(result.is_err());
        result.map_err(|wrong| CrashViolation { wrong, path: std::mem::take(&mut self.path) })
    }

    fn story(&mut self, sequence: &Sequence) -> Result<(), BrokenRule> {
        self.begin(sequence);
        let contents = format(&identity(self.seed), &self.shape.geometry(), &self.shape.options());
        let contents = match contents {
            Ok(contents) => contents,
            Err(error) => return wrong(Rule::GoesOn, format!("this shape cannot be formatted: {error}")),
        };
        let mut bytes = vec![0; CAPACITY as usize];
        for (at, part) in contents {
            bytes[at as usize..at as usize + part.len()].copy_from_slice(&part);
        }
        let mut level = self.take_level(0);
        level.run.machine.power_on(&bytes);
        level.run.start();
        let mut result = self.recover(&mut level, 0);
        for (number, op) in sequence.ops.iter().enumerate() {
            if result.is_err() || self.is_over() {
                break;
            }
            result = self.op(&mut level, op);
            // The idle mark confirms the last group only once the journal is idle. While a group waits for space, the
            // journal is not idle.
            let rests = level.run.machine.is_idle() && level.run.is_running();
            if result.is_ok() && *op == Op::Settle && rests && self.ledger.last() == self.demand.acked {
                result = self.strikes(&level, number as u64 + 1);
            }
        }
        self.levels[0] = Some(level);
        result
    }

    fn begin(&mut self, sequence: &Sequence) {
        if self.shape != sequence.shape {
            self.levels.clear();
            self.scratch = None;
        }
        (self.shape, self.seed) = (sequence.shape, sequence.seed);
        self.ledger.format();
        self.demand = Demand::default();
        self.seen.clear();
        self.outcomes.clear();
        self.numbers.clear();
        self.went_on.clear();
        self.crashed.clear();
        self.path.clear();
        self.images = 0;
        self.past.clear();
    }

    /// Whether the image limit of this sequence is reached.
    fn is_over(&self) -> bool {
        self.images >= self.limits.images
    }

    fn take_level(&mut self, l: usize) -> Box<NestingLevel> {
        while self.levels.len() <= l {
            self.levels.push(None);
        }
        let mut level = self.levels[l].take().unwrap_or_else(|| Box::new(NestingLevel::new(self.shape)));
        level.run.clear();
        level.points = 0;
        level.dirty = false;
        level.working = false;
        level
    }

    fn draws(&self, purpose: u64) -> KeyedDraws {
        KeyedDraws::of(self.seed, purpose)
    }

    fn op(&mut self, level: &mut NestingLevel, op: &Op) -> Result<(), BrokenRule> {
        match op {
            Op::Append { what, slot, ballot, epoch, bytes, id } => {
                let about = (*slot, *ballot, *epoch);
                level.run.append(&mut self.ledger, *what, about, *bytes, *id)?;
            }
            Op::Burst { decided, even_empty } => {
                level.run.burst(&mut self.ledger, *decided, *even_empty)?;
            }
            Op::Run(steps) => {
                for _ in 0..*steps {
                    if !self.tick(level, 0)? {
                        break;
                    }
                }
            }
            Op::Settle => self.settle(level, 0)?,
            Op::Snapshot { slot, pieces, digest } => {
                level.run.snapshot(&mut self.ledger, *slot, pieces, *digest);
            }
            Op::Configure { epoch, bytes } => level.run.configure(&mut self.ledger, *epoch, *bytes),
            Op::Power(draw) => {
                let image = self.lost(level, *draw);
                level.run.machine.power_on(&image);
                level.run.start();
                self.recover(level, 0)?;
            }
            Op::Process(draw) => self.kill(level, *draw)?,
            Op::Busy => level.run.is_busy = true,
            Op::FailSync => level.run.machine.error = Some(DeviceError::Sync),
            Op::Full => level.run.machine.error = Some(DeviceError::Full),
        }
        self.raise(level, 0)
    }

    /// Returns the image that a randomly drawn power loss leaves.
    fn lost(&self, level: &mut NestingLevel, draw: u64) -> Vec<u8> {
        let medium = &level.run.machine.medium;
        medium.space(&mut level.space);
        draw_image(medium, &level.space, self.draws(POWER).part(draw), &mut level.image);
        level.image.bytes().to_vec()
    }

    fn kill(&mut self, level: &mut NestingLevel, draw: u64) -> Result<(), BrokenRule> {
        let mut scratch = self.scratch.take().unwrap_or_else(|| Box::new(NestingLevel::new(self.shape)));
        level.run.machine.kill(self.draws(POWER).part(draw), &mut scratch.run.machine);
        self.scratch = Some(scratch);
        level.run.start();
        self.recover(level, 0)
    }

    /// Runs until recovery has finished. From then on the demand is exactly the recovered state.
    fn recover(&mut self, level: &mut NestingLevel, l: usize) -> Result<(), BrokenRule> {
        while !level.run.is_running() {
            if !self.tick(level, l)? {
                if let RunPhase::Dead = level.run.phase {
                    return Ok(());
                }
                return wrong(Rule::NoFalseAlarm, "recovery has not ended, but no operation is in progress");
            }
        }
        Ok(())
    }

    fn settle(&mut self, level: &mut NestingLevel, l: usize) -> Result<(), BrokenRule> {
        // A burst writes at most the records of one segment, and the idle mark follows the last of them.
        for _ in 0..MOST_BURSTS {
            while self.tick(level, l)? {}
            level.run.burst(&mut self.ledger, 0, false)?;
            self.raise(level, l)?;
            if level.run.machine.is_idle() {
                return Ok(());
            }
        }
        wrong(Rule::GoesOn, "the journal does not stop writing, although nothing is appended")
    }

    /// Handles an acknowledgement that may have happened outside a completion: it is a crash point, because the demand
    /// rose.
    fn raise(&mut self, level: &mut NestingLevel, l: usize) -> Result<(), BrokenRule> {
        if level.run.acknowledge(&self.ledger, &mut self.demand)? {
            self.point(level, l, Some(ImageSelection::All))?;
        }
        Ok(())
    }

    /// Executes one step at a level, then explores the crash point that follows it.
    fn tick(&mut self, level: &mut NestingLevel, l: usize) -> Result<bool, BrokenRule> {
        let draws = self.draws(STEPS + l as u64);
        let Some(event) = level.run.tick(&mut self.ledger, &mut self.demand, draws)? else {
            return Ok(false);
        };
        match event {
            RunEvent::Nothing => self.tally.crash_points += 1,
            RunEvent::Stored => {
                level.dirty = true;
                self.point(level, l, (!level.working).then_some(ImageSelection::WithNewest))?;
            }
            RunEvent::Flushed => {
                let whole = std::mem::take(&mut level.dirty).then_some(ImageSelection::All);
                self.point(level, l, whole)?;
            }
            RunEvent::Changed => {
                level.dirty = false;
                self.point(level, l, Some(ImageSelection::All))?;
            }
            RunEvent::Landed => self.point(level, l, None)?,
            RunEvent::Recovered(outcome) => {
                if l == 0 {
                    self.ledger.cut(&outcome);
                    self.rests = [0; 2];
                }
                self.demand = self.ledger.exactly(&outcome);
                if l == 0 {
                    self.point(level, l, Some(ImageSelection::All))?;
                }
            }
            RunEvent::Died => {
                // Whatever the process does after a failed sync does not count, so the process is restarted.
                if l == 0 {
                    self.kill(level, level.points)?;
                }
            }
        }
        Ok(true)
    }
}

/// Builds a random one of the images in `space`, and returns the units that it keeps.
fn draw_image(medium: &Medium, space: &Space, draws: KeyedDraws, image: &mut Image) -> Vec<Choice> {
    let share = [0, 100_000, 500_000, 900_000, 1_000_000][draws.below(0, 5) as usize];
    let kept = space.draw(draws.part(1), share);
    image.begin(medium.durable(), medium.durable_hash());
    space.build(&kept, image);
    kept
}

/// Returns the message of a panic.
pub(super) fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
    format!("it panicked: {text}")
}
