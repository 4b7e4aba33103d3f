//! Levels: a plan without faults, with a goal and hints.

use seedfast_sim::{Nanos, Plan, Scenario};

/// One level of the game.
#[derive(Clone)]
#[non_exhaustive]
pub struct Level {
    /// The name on the level's button.
    pub title: &'static str,
    /// What the player has to do, in a few sentences.
    pub briefing: &'static str,
    /// Hints, from a nudge to the solution.
    pub hints: &'static [&'static str],
    /// Names of messages, each with a sentence that is shown while one is in flight. The first that applies is shown.
    pub captions: &'static [(&'static str, &'static str)],
    /// What the level showed; displayed when it is over.
    pub lesson: &'static str,
    /// The scenario that runs and judges the plan.
    pub scenario: &'static dyn Scenario,
    /// The seed of the draws that the plan leaves open.
    pub seed: u64,
    /// The name of the run before the first move, unless the level has its own plan.
    pub origin: Option<String>,
    /// The plan before the first move.
    pub plan: Plan,
    /// The true time at which the player takes over.
    pub start: Nanos,
    /// What the player plays for.
    pub goal: LevelGoal,
}

/// What the player plays for.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub enum LevelGoal {
    /// Make a judge report a violation, with any moves.
    Violation,
    /// Delay a decision, while a majority of the nodes stays healthy and connected.
    Delay {
        /// Finds the time of the decision in the scene's protocol trace.
        decided_at: fn(&str) -> Option<Nanos>,
        /// Maximum number of faults. Repairs do not count.
        faults: usize,
        /// The delays that earn one, two and three stars.
        stars: [Nanos; 3],
    },
}

impl Level {
    /// Creates a level without rules or hints, from any run.
    pub fn new(scenario: &'static dyn Scenario, seed: u64, plan: Plan) -> Self {
        Level {
            title: scenario.name(),
            briefing: scenario.about(),
            hints: &[],
            captions: &[],
            lesson: "",
            scenario,
            seed,
            origin: None,
            plan,
            start: 0,
            goal: LevelGoal::Violation,
        }
    }
}
