//! Causal consistency and causal convergence of registers, after Bouajjani, Enea, Guerraoui and Hamza, "On Verifying Causal
//! Consistency" (POPL 2017).
//!
//! The problem is NP-complete in general. If no value is written twice to a key, each read identifies its write, and the paper
//! shows that a history is valid unless it has one of a few *bad patterns*:
//!
//! | pattern | anomaly | meaning |
//! |---|---|---|
//! | `ThinAirRead` | `unexpected` | a read returns a value that no write has |
//! | `CyclicCO` | `causal-cycle` | an operation depends on itself |
//! | `WriteCOInitRead`, `WriteCORead` | `stale` | a read depends on a write, and returns something that this write has replaced |
//! | `CyclicCF` | `diverged` | no single order of the concurrent writes explains all reads. Only convergence forbids it |
//!
//! The causal order is the closure of the order within each process, and of the edges from a write to its reads. Real time
//! is no part of it. Vector clocks represent it, so the time is about proportional to operations times concurrent sessions.

mod explain;
mod graph;
#[cfg(test)]
mod tests;

use super::{Analysis, ClientHistory, ConsistencyModel, Datum};
use graph::{CausalGraph, ReadSource, WriteConflict};

/// Checks a history of registers against one of the two causal models.
pub(super) fn check(
    history: &ClientHistory,
    model: ConsistencyModel,
    initial: &Datum,
    analysis: &mut Analysis,
) {
    let mut graph = match CausalGraph::new(history, initial) {
        Ok(graph) => graph,
        Err(why) => return analysis.undecided = Some(why),
    };
    analysis.add("reads", graph.reads.len());
    analysis.add("writes", graph.writes().count());
    for &read in &graph.reads {
        if graph.source(read) == ReadSource::Unwritten {
            analysis.note_unwritten(&history.operations()[read as usize].result);
            analysis.report("unexpected", &[read], &|| {
                format!(
                    "{} returns a value that no client wrote, or whose write failed",
                    graph.describe(read)
                )
            });
        }
    }
    let order = match graph.sorted() {
        Ok(order) => order,
        Err(on_cycle) => return explain::report_cycle(&graph, "causal-cycle", on_cycle, analysis),
    };
    if let Err(why) = graph.set_clocks(&order) {
        return analysis.undecided = Some(why);
    }

    // The chains of stale reads must not pass through conflicts, so those are added afterwards.
    let mut fresh = Vec::new();
    for &read in &graph.reads {
        let source = graph.source(read);
        let is_replaced_by = |write| match source {
            ReadSource::Initial => true,
            ReadSource::Write(returned) => graph.precedes(returned, write),
            ReadSource::Unwritten => false,
        };
        // An earlier write of a chain precedes its latest one, so it can show nothing that the latest does not.
        if graph.latest_writes_before(read).any(is_replaced_by) {
            explain::report_stale(&graph, read, &is_replaced_by, analysis);
        } else if let ReadSource::Write(winner) = source {
            fresh.push((read, winner));
        }
    }
    if model != ConsistencyModel::CausalConvergence {
        return;
    }

    for (read, winner) in fresh {
        let is_concurrent = |write: &u32| *write != winner && !graph.precedes(*write, winner);
        let losers: Vec<u32> = graph.latest_writes_before(read).filter(is_concurrent).collect();
        for loser in losers {
            graph.add_conflict(winner, WriteConflict { loser, read });
        }
    }
    if let Err(on_cycle) = graph.sorted() {
        explain::report_cycle(&graph, "diverged", on_cycle, analysis);
    }
}
