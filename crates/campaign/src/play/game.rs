//! One game: a level, the moves so far, and the rules.
//!
//! There is no live world. Every move runs the whole plan again, and the page plays back the result. Rewinding
//! therefore needs no snapshots, and a saved game cannot differ from what the player saw.
//!
//! A move adds a version of the game and changes none. Each page names the version that it shows, so that several tabs
//! do not disturb each other, and Undo returns to the previous version.

use super::level::{Level, LevelGoal};
use super::moves::{GamePosition, PlayerMove, next_heal};
use super::outages::spares_a_majority;
use super::run::{PlayedRun, watched};
use crate::base::files;
use crate::base::user_error::UserError;
use crate::run::replayed;
use crate::store::bundle::{self, Bundle};
use seedfast_sim::deviation::Deviation;
use seedfast_sim::{Fault, Nanos, Timed};
use serde::Serialize;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

/// Maximum number of moves in a game, each of which keeps a schedule.
const MOST_MOVES: usize = 500;

#[derive(Serialize)]
struct MadeMove {
    /// The time at which the move takes effect.
    at: Nanos,
    #[serde(flatten)]
    action: PlayerMove,
    costs: bool,
    #[serde(skip)]
    position: GamePosition,
}

/// The moves of a game after some commands.
#[derive(Default)]
struct GameVersion {
    /// The moves in the order of time.
    moves: Vec<Rc<MadeMove>>,
    undo: Option<UndoTarget>,
}

/// The version that a command has changed.
#[derive(Clone, Copy, Serialize)]
struct UndoTarget {
    version: usize,
    /// The time that the page showed, if the command was a move.
    now: Option<Nanos>,
}

/// A level in progress.
pub(super) struct Game {
    pub(super) level: Level,
    /// The run of the current version.
    pub(super) run: PlayedRun,
    versions: Vec<GameVersion>,
    current: usize,
    /// The time of the decision without any move, from which the score counts.
    undisturbed: Option<Nanos>,
    watchdog: Duration,
}

impl Game {
    pub(super) fn new(level: Level, watchdog: Duration) -> Result<Self, UserError> {
        let run = PlayedRun::of(&level, level.plan.clone(), watchdog)?;
        let versions = vec![GameVersion::default()];
        Ok(Game { undisturbed: run.decided_at, level, run, versions, current: 0, watchdog })
    }

    fn moves(&self) -> &[Rc<MadeMove>] {
        &self.versions[self.current].moves
    }

    /// Makes a version the current one.
    pub(super) fn restore(&mut self, version: usize) -> Result<(), UserError> {
        let GameVersion { moves, .. } = self.versions.get(version).ok_or_else(|| {
            UserError::new("this game has no such version; open the address that `play` printed")
        })?;
        if version != self.current {
            self.run = self.run_of(&self.position(moves))?;
            self.current = version;
        }
        Ok(())
    }

    fn add_version(&mut self, moves: Vec<Rc<MadeMove>>, run: PlayedRun, now: Option<Nanos>) {
        self.versions.push(GameVersion { moves, undo: Some(UndoTarget { version: self.current, now }) });
        self.current = self.versions.len() - 1;
        self.run = run;
    }

    /// Makes a move directly after `now`, in place of all later moves. A refused move changes nothing.
    pub(super) fn play(&mut self, now: Nanos, action: PlayerMove) -> Result<(), UserError> {
        if now >= self.run.end() {
            return Err(UserError::new("the run is over; rewind to make another move"));
        }
        let kept = self.moves().partition_point(|made| made.at <= now);
        if kept == MOST_MOVES {
            return Err(UserError::new(format!(
                "a game has at most {MOST_MOVES} moves; save it and play its bundle"
            )));
        }
        let mut moves = self.moves()[..kept].to_vec();
        let before = self.position(&moves);
        let rewound = (kept < self.moves().len()).then(|| self.run_of(&before)).transpose()?;
        let position = before.after(action, now, rewound.as_ref().unwrap_or(&self.run), &self.level)?;
        let run = self.run_of(&position)?;
        let made = MadeMove { at: now + 1, action, costs: action.is_fault(), position };
        if made.costs {
            self.check_rules(&moves, made.at, &run).map_err(UserError::new)?;
        }
        moves.push(Rc::new(made));
        self.add_version(moves, run, Some(now));
        Ok(())
    }

    /// Checks a fault that strikes at `at` in `run`, after the `earlier` moves.
    fn check_rules(&self, earlier: &[Rc<MadeMove>], at: Nanos, run: &PlayedRun) -> Result<(), String> {
        let LevelGoal::Delay { faults, .. } = self.level.goal else { return Ok(()) };
        let schedule = &run.plan.schedule;
        if next_heal(schedule, at).is_none() {
            return Err("time is up, and all faults have ended".to_owned());
        }
        if earlier.iter().filter(|made| made.costs).count() >= faults {
            return Err(format!("all {faults} faults are spent; rewind to spend them differently"));
        }
        // A leader that no client can reach stays the leader, so this would win with one move.
        let blocks_a_client = |timed: &Timed| match (&timed.fault, timed.fault.deviation()) {
            (&Fault::Sever { from, to, .. }, _)
            | (_, Some(Deviation::Message { from, to, delay: Some(_), .. })) => {
                from.max(to) >= schedule.nodes
            }
            _ => false,
        };
        if schedule.faults.iter().any(blocks_a_client) {
            return Err(
                "the client's links stay open in this level; you may only drop its messages".to_owned()
            );
        }
        let active: Vec<_> = run.outages_at(at).map(|outage| outage.kind).collect();
        if !spares_a_majority(&active, schedule.nodes) {
            let (majority, nodes) = (schedule.nodes / 2 + 1, schedule.nodes);
            return Err(format!(
                "only a minority may be down: {majority} of {nodes} nodes must stay healthy and connected; repair \
                 something first"
            ));
        }
        Ok(())
    }

    /// Takes back all moves but the first `kept`.
    pub(super) fn take_back(&mut self, kept: usize) -> Result<(), UserError> {
        if kept < self.moves().len() {
            let moves = self.moves()[..kept].to_vec();
            let run = self.run_of(&self.position(&moves))?;
            self.add_version(moves, run, None);
        }
        Ok(())
    }

    /// Returns the position after these moves.
    fn position(&self, moves: &[Rc<MadeMove>]) -> GamePosition {
        match moves.last() {
            Some(made) => made.position.clone(),
            None => GamePosition::new(self.level.plan.clone()),
        }
    }

    fn run_of(&self, position: &GamePosition) -> Result<PlayedRun, UserError> {
        PlayedRun::of(&self.level, position.plan.clone(), self.watchdog)
    }

    /// Returns what each process reports about its state at `now`.
    pub(super) fn states(&self, now: Nanos) -> Result<Vec<Option<String>>, UserError> {
        let (Level { scenario, seed, .. }, plan) = (self.level.clone(), self.run.plan.clone());
        let until = Some(Duration::from_nanos(now));
        Ok(watched(self.watchdog, move || replayed::run(scenario, seed, &plan, Default::default(), until))?
            .states)
    }

    /// Writes the bundle into `directory`. Its name contains a hash of the plan, so that it replaces no other game.
    pub(super) fn save(&self, directory: &Path) -> Result<PathBuf, UserError> {
        let (scenario, seed, run) = (self.level.scenario.name(), self.level.seed, &self.run);
        let bundle = Bundle::of(self.level.scenario, seed, run.plan.clone(), &run.output.outcome)?
            .with_events(&run.trace);
        let name = format!("{}-play-{}.repro", bundle::file_stem(scenario, seed), &bundle.plan_hash[..8]);
        let text = bundle.text_titled("A game", &name)?;
        let path = directory.join(name);
        files::prepare_directory(directory)?;
        files::write(&path, text.as_bytes())?;
        Ok(path)
    }

    /// Returns what the page needs around `now`; by default, around the last move. See `GameView` in `play-model.js`.
    pub(super) fn view(&self, now: Option<Nanos>) -> Value {
        let Game { level, run, .. } = self;
        let now = now.or(self.moves().last().map(|made| made.at)).unwrap_or(level.start).min(run.end());
        let scoring = match level.goal {
            LevelGoal::Delay { faults, stars, .. } => {
                json!({ "faults": faults, "stars": stars, "from": self.undisturbed })
            }
            LevelGoal::Violation => Value::Null,
        };
        let picture = run.picture(level, now);
        let wording = picture.wording(level.scenario, &run.plan.schedule);
        json!({
            "title": level.title,
            "origin": level.origin,
            "briefing": level.briefing,
            "hints": level.hints,
            "captions": level.captions,
            "lesson": level.lesson,
            "scoring": scoring,
            "start": level.start,
            "now": now,
            "heal": next_heal(&run.plan.schedule, 0),
            "end": run.end(),
            "version": self.current,
            "undo": self.versions[self.current].undo,
            "moves": self.moves().iter().map(Rc::as_ref).collect::<Vec<&MadeMove>>(),
            "scheduled": self.position(self.moves()).scheduled(run, &wording),
            "outages": run.outages,
            "picture": run.encode(level, &picture),
        })
    }
}
