//! The states of the nodes at a failure, as a report prints them.

use super::mentions::concerns;
use super::{Drawing, anomaly};
use crate::base::text::{abbreviated, clipped, with_short_sets};
use seedfast_boundary::one_line;
use seedfast_sim::sorting::SharedSort;

/// Maximum number of characters of the state of a node that is not a culprit.
const WIDTH: usize = 200;

impl Drawing {
    /// Returns the nodes that describe their states, each with its line.
    fn state_lines(&self) -> Vec<(u8, String)> {
        let line = |(node, state): (u8, &Option<String>)| {
            Some((node, format!("{}: {}", self.lane_name(node), one_line(state.as_ref()?))))
        };
        (0..).zip(&self.states).filter_map(line).collect()
    }

    /// Returns the violation `what` without the beginnings of the states, which a scene may have added to it.
    pub(crate) fn without_states(&self, what: &str) -> String {
        let states = self.state_lines();
        let is_state =
            |line: &&str| line.contains(": ") && states.iter().any(|(_, state)| state.starts_with(line));
        what.split('\n').filter(|line| !is_state(line)).collect::<Vec<_>>().join("\n")
    }

    /// Returns the states at the violation that are not among the lines `printed`. Those of the culprits, the
    /// nodes that have failed or that it names, come first and are whole.
    pub(crate) fn states_at_violation(&self, printed: &[String]) -> Vec<String> {
        // The run has gone on after the anomaly of a history.
        if self.is_judged_at_end && anomaly::end(&self.outcome).is_some() {
            return Vec::new();
        }
        let failure = self.outcome.failures.first();
        let failed = failure.and_then(|failure| failure.node);
        let is_culprit =
            |node: u8| failure.is_some_and(|failure| concerns(failure, node, &self.lane_name(node)));
        let mut states = self.state_lines();
        states.shared_sort_by_key(|(node, _)| (Some(*node) != failed, !is_culprit(*node)));
        let line = |(node, state): (u8, String)| {
            let state = with_short_sets(&state);
            let name = format!("{}: ", self.lane_name(node));
            match printed.iter().find(|line| line.starts_with(&name)) {
                Some(line) if *line == state => None,
                _ if is_culprit(node) => Some(abbreviated(&state)),
                Some(_) => None,
                None => Some(clipped(&state, WIDTH)),
            }
        };
        states.into_iter().filter_map(line).collect()
    }
}
