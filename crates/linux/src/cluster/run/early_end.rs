//! The conditions with which a user ends a run before its time is up (`docs/simulating/steering.md`, "Ending early").
//!
//! They only permit the end. The scene still waits for clients, open deadlines and the judges of the final lines.
//!
//! The key `ends_when` is the method `ends_when_line`. The method `ends_when(|log| ..)` takes any condition on the
//! lines, which it evaluates at the heal and after each later line. Use `log.since_heal()` if a restarted server has to
//! print a line first.
//!
//! With `ends_when`, a run still continues while a server has not been ready, the deadline of an `eventually` is open,
//! or an `at_end` or a `has` would fail. A condition that never holds is only a note, and the run has its usual length.
//! What a server would have done wrong after the end is not seen.

use crate::cluster::Cluster;
use seedfast_campaign::add_note;
use seedfast_harness::judges::{LineSelector, RunLog};
use seedfast_harness::selects_line;
use seedfast_sim::evidence::Evidence;
use std::sync::Arc;

pub(crate) type EndPredicate = Arc<dyn Fn(&RunLog) -> bool + Send + Sync>;

impl Cluster {
    /// Ends a run once `holds` has been true at the heal or after a later line, instead of when [`settle`](Self::settle) is
    /// up. A further call adds a condition, and all have to have held.
    ///
    /// The run still continues while a client runs, a deadline is open, or a judge of its final lines would fail. So the
    /// condition is no judge: if it never holds, the run has its full length.
    ///
    /// ```
    /// use seedfast_linux::Cluster;
    ///
    /// let cluster = Cluster::new().ends_when(|log| log.values("has synced shard ").len() == 3);
    /// ```
    pub fn ends_when(mut self, holds: impl Fn(&RunLog) -> bool + Send + Sync + 'static) -> Self {
        self.times.end_conditions.push(Arc::new(holds));
        self.changed()
    }

    /// Like [`ends_when`](Self::ends_when), with the condition that such a line is printed after the heal. It is the key
    /// `ends_when` of a cluster file.
    pub fn ends_when_line(self, line: LineSelector) -> Self {
        // A condition is evaluated after every line, so the earlier ones have been tried.
        self.ends_when(move |log| log.since_heal().last().is_some_and(|last| selects_line(&line, last)))
    }
}

/// The conditions of one run.
pub(crate) struct EarlyEnd {
    /// Those that have not held yet.
    open: Vec<EndPredicate>,
}

impl EarlyEnd {
    /// Returns `None` if the cluster has no condition.
    pub(crate) fn of(cluster: &Cluster) -> Option<Self> {
        let open = cluster.times.end_conditions.clone();
        (!open.is_empty() && !cluster.times.ends_when_ready).then_some(EarlyEnd { open })
    }

    /// Evaluates the open conditions. It is called only from the heal on.
    pub(crate) fn evaluate(&mut self, log: &RunLog) {
        self.open.retain(|holds| !holds(log));
    }

    pub(crate) fn is_met(&self) -> bool {
        self.open.is_empty()
    }

    pub(crate) fn evidence(&self, evidence: &mut Evidence) {
        if !self.is_met() {
            let text = "it did not hold after the heal, so these runs did not end early";
            add_note(evidence, "`ends_when`", text).count("seeds", 1);
        }
    }
}
