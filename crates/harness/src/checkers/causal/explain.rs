//! Explains a bad pattern by its shortest chain of operations, and by the session guarantee that it violates (Terry et al.,
//! "Session Guarantees for Weakly Consistent Replicated Data", 1994).

use super::graph::CausalEdge::{self, Conflict, ReadsFrom, Session};
use super::graph::{CausalGraph, ReadSource};
use crate::checkers::Analysis;
use std::collections::VecDeque;

/// Maximum number of links that a sentence shows. A longer chain loses its middle.
const MAX_LINKS: usize = 12;

/// Operations of which each comes before the next.
struct CausalChain {
    first: u32,
    links: Vec<(CausalEdge, u32)>,
}

impl CausalChain {
    /// Finds the chain to `last` that changes its process least often, from any operation that `is_first` accepts.
    fn shortest(graph: &CausalGraph<'_>, is_first: &dyn Fn(u32) -> bool, last: u32) -> Self {
        // A breadth-first search backwards, in which the edges within a session are free.
        let mut towards_last: Vec<Option<(CausalEdge, u32)>> = vec![None; graph.len()];
        let mut queue = VecDeque::new();
        let mut current = last;
        let first = loop {
            for (cause, edge) in graph.causes(current) {
                match edge {
                    Session => queue.push_front((cause, edge, current)),
                    ReadsFrom | Conflict(_) => queue.push_back((cause, edge, current)),
                }
            }
            let mut pending = std::iter::from_fn(|| queue.pop_front());
            let (cause, edge, effect) = pending
                .find(|(cause, ..)| towards_last[*cause as usize].is_none())
                .expect("the checker has found that the chain exists");
            towards_last[cause as usize] = Some((edge, effect));
            if is_first(cause) {
                break cause;
            }
            current = cause;
        };

        let mut links: Vec<(CausalEdge, u32)> = Vec::new();
        let mut current = first;
        while links.is_empty() || current != last {
            let (edge, effect) = towards_last[current as usize].expect("the search has passed it");
            // The operations in between say nothing.
            links.pop_if(|(earlier, _)| *earlier == Session && edge == Session);
            links.push((edge, effect));
            current = effect;
        }
        CausalChain { first, links }
    }

    fn operations(&self) -> impl Iterator<Item = u32> {
        std::iter::once(self.first).chain(self.links.iter().map(|(_, number)| *number))
    }

    /// Returns the guarantee that is violated if the last operation, a read, misses the first, a write.
    fn session_guarantee(&self) -> Option<&'static str> {
        let edges: Vec<CausalEdge> = self.links.iter().map(|(edge, _)| *edge).collect();
        match edges[..] {
            [Session] => Some("read your writes"),
            [ReadsFrom, Session] => Some("monotonic reads"),
            [Session, ReadsFrom, Session] => Some("monotonic writes"),
            [ReadsFrom, Session, ReadsFrom, Session] => Some("writes follow reads"),
            _ => None,
        }
    }

    /// Returns one line for each operation.
    fn lines(&self, graph: &CausalGraph<'_>) -> String {
        let mut lines: Vec<String> = Vec::new();
        for &(edge, number) in &self.links {
            let operation = graph.describe(number);
            lines.push(match edge {
                Session => format!("is followed in its session by {operation}"),
                ReadsFrom => format!("is read by {operation}"),
                Conflict(read) => format!("loses to {operation}, as shown by {}", graph.describe(read)),
            });
        }
        if lines.len() > MAX_LINKS {
            let middle = MAX_LINKS / 2..lines.len() - MAX_LINKS / 2;
            let gap = format!("leads through {} further operations to one that", middle.len());
            lines.splice(middle, [gap]);
        }
        format!("\n  {}\n  {}", graph.describe(self.first), lines.join("\n  "))
    }
}

/// Reports a read whose value was replaced by a write on which it depends.
pub(super) fn report_stale(
    graph: &CausalGraph<'_>,
    read: u32,
    is_replaced_by: &dyn Fn(u32) -> bool,
    analysis: &mut Analysis,
) {
    // The search takes linear time, so it must not run for each of many stale reads.
    if !analysis.explains_next("stale") {
        return analysis.add("stale", 1);
    }
    let is_missed = |write| graph.writes_key_of(write, read) && is_replaced_by(write);
    let dependency = CausalChain::shortest(graph, &is_missed, read);
    let missed = dependency.first;
    let guarantee = dependency.session_guarantee().map(|name| format!("\"{name}\" is violated, since "));
    let claim = format!("{} misses {}", graph.describe(read), graph.describe(missed));
    let chain = match graph.source(read) {
        ReadSource::Write(returned) => {
            let mut chain = CausalChain::shortest(graph, &|write| write == returned, missed);
            chain.links.extend(dependency.links);
            chain
        }
        ReadSource::Initial | ReadSource::Unwritten => dependency,
    };
    let what = format!("{}{claim}:{}", guarantee.unwrap_or_default(), chain.lines(graph));
    analysis.report("stale", &chain.operations().collect::<Vec<_>>(), &|| what.clone());
}

/// Reports the shortest cycle through an operation.
pub(super) fn report_cycle(
    graph: &CausalGraph<'_>,
    name: &'static str,
    on_cycle: u32,
    analysis: &mut Analysis,
) {
    let chain = CausalChain::shortest(graph, &|number| number == on_cycle, on_cycle);
    let mut operations: Vec<u32> = chain.operations().skip(1).collect();
    let mut claim = "an operation depends on itself";
    for (edge, _) in &chain.links {
        if let Conflict(read) = edge {
            operations.push(*read);
            claim = "no single order of the concurrent writes explains all reads";
        }
    }
    analysis.report(name, &operations, &|| format!("{claim}:{}", chain.lines(graph)));
}
