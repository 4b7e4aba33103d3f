//! Checks that a history of a user's state machine is linearizable, with that machine as the sequential model.
//!
//! The history cannot be split by key, and the memory of the simulator's search grows with the square of its length. So
//! this is just-in-time linearization (Lowe, "Testing for Linearizability", 2017): one pass that keeps the possible
//! states, and linearizes pending operations only when one of them returns. A state is kept as its snapshot.

use seedfast_core::WallTime;
use seedfast_core::machine::ChunkedMachine;
use seedfast_scenarios::history::{Function, History, OperationEnd};
use seedfast_scenarios::replicated::TestedMachine;
use std::collections::{BTreeMap, BTreeSet};

/// The prefixes that distinguish queries from commands in the history.
pub(crate) const QUERY: &[u8] = b"query: ";
pub(crate) const COMMAND: &[u8] = b"command: ";
/// Maximum number of candidates that are visited for one response.
const BUDGET: usize = 200_000;

/// An operation that was invoked and has not returned.
struct PendingOperation<'a> {
    /// The request with its prefix.
    request: &'a [u8],
    /// The reply that it will get; `None` if it stays in doubt.
    reply: Option<&'a [u8]>,
}

/// A possible state, and the pending operations that have taken effect in it.
type Linearization = (Vec<u8>, BTreeSet<u32>);

/// Returns the state after `operation`, if its reply is correct in `state`.
fn step(
    tested: &TestedMachine,
    state: &[u8],
    operation: &PendingOperation<'_>,
) -> Result<Option<Vec<u8>>, String> {
    let (mut machine, mut reply, mut after) = (tested.initial(), Vec::new(), Vec::new());
    machine.restore(state).map_err(|_| "I21: `restore` refuses a snapshot of the same machine")?;
    match operation.request.strip_prefix(QUERY) {
        Some(query) => machine.query(query, &mut reply),
        // Clients do not learn the timestamps of their commands.
        None => machine.apply(WallTime(0), &operation.request[COMMAND.len()..], &mut reply),
    }
    Ok(operation.reply.is_none_or(|expected| expected == reply).then(|| {
        machine.snapshot(&mut after);
        after
    }))
}

/// Checks the history of `tested`.
///
/// # Errors
/// The first response that no order of the operations explains, or that the search took too long.
pub(crate) fn judge(history: &History, tested: &TestedMachine) -> Result<(), String> {
    let (mut initial, mut pending) = (Vec::new(), BTreeMap::new());
    tested.initial().snapshot(&mut initial);
    let mut possible: BTreeSet<Linearization> = BTreeSet::from([(initial, BTreeSet::new())]);
    for (index, entry) in history.entries().iter().enumerate() {
        let (number, operation) = (entry.operation.0, &history.operations()[entry.operation.0 as usize]);
        let Function::Command { number: encoding } = operation.function else { continue };
        let request = history.command(encoding);
        let reply = match &operation.ended {
            Some((_, OperationEnd::Replied(reply))) => Some(&reply[..]),
            Some((_, OperationEnd::Fail)) => continue,
            _ if request.starts_with(QUERY) => continue,
            _ => None,
        };
        if !entry.end {
            pending.insert(number, PendingOperation { request, reply });
            continue;
        }
        // A command in doubt stays pending, because it may take effect at any later time.
        let Some(reply) = reply else { continue };
        let mut visited = std::mem::take(&mut possible);
        let mut open: Vec<Linearization> = visited.iter().cloned().collect();
        while let Some((state, mut done)) = open.pop() {
            if done.remove(&number) {
                possible.insert((state, done));
                continue;
            }
            for (other, operation) in pending.iter().filter(|(other, _)| !done.contains(other)) {
                let Some(after) = step(tested, &state, operation)? else { continue };
                let next: Linearization = (after, done.iter().chain([other]).copied().collect());
                if visited.insert(next.clone()) {
                    open.push(next);
                }
            }
            if visited.len() > BUDGET {
                return Err(format!(
                    "undecided: too many orders are possible at entry {index} of the history: use fewer clients, or \
                     queries that show more of the state"
                ));
            }
        }
        if possible.is_empty() {
            return Err(format!(
                "I14: no order of the operations explains the reply `{}` to `{}`, entry {index} of the history",
                reply.escape_ascii(),
                request.escape_ascii()
            ));
        }
        pending.remove(&number);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::codec::Malformed;
    use seedfast_core::machine::StateMachine;
    use seedfast_scenarios::replicated::Replicated;

    /// The concatenation of all commands.
    struct Text(Vec<u8>);

    impl StateMachine for Text {
        fn apply(&mut self, _: WallTime, command: &[u8], _: &mut Vec<u8>) {
            self.0.extend_from_slice(command);
        }
        fn query(&self, _: &[u8], reply: &mut Vec<u8>) {
            self.snapshot(reply);
        }
        fn snapshot(&self, bytes: &mut Vec<u8>) {
            bytes.extend_from_slice(&self.0);
        }
        fn restore(bytes: &[u8]) -> Result<Self, Malformed> {
            Ok(Text(bytes.to_vec()))
        }
        fn digest(&self) -> u64 {
            0
        }
    }

    /// Judges a history: `a(` invokes the command `a`; `a)` acknowledges it, `a!` refuses it and `a?` leaves it in
    /// doubt; `=ab` is a query with the reply `ab`.
    fn judged(steps: &str) -> Result<(), String> {
        let (mut history, mut open) = (History::default(), BTreeMap::new());
        for step in steps.split(' ') {
            if let Some(reply) = step.strip_prefix('=') {
                let query = history.invoke_command(0, 0, QUERY);
                history.end(0, query, OperationEnd::Replied(reply.into()));
                continue;
            }
            match step.split_at(1) {
                (name, "(") => {
                    _ = open.insert(name, history.invoke_command(0, 0, &[COMMAND, name.as_bytes()].concat()))
                }
                (name, ")") => history.end(0, open[name], OperationEnd::Replied(Vec::new())),
                (name, "!") => history.end(0, open[name], OperationEnd::Fail),
                (name, _) => history.end(0, open[name], OperationEnd::Info),
            }
        }
        judge(&history, Replicated::new("text", || Text(Vec::new()), |_| "", |_| "").machine())
    }

    #[test]
    fn concurrent_commands_take_effect_in_any_order_and_those_in_doubt_at_any_time() {
        let legal =
            ["a( b( a) b) =ab", "a( b( a) b) =ba", "a( = =a a)", "a( a? = b( b) =ba", "a( a? =", "a( a! ="];
        for steps in legal {
            assert_eq!(judged(steps), Ok(()), "{steps}");
        }
    }

    #[test]
    fn lost_repeated_reordered_and_refused_commands_are_caught() {
        let illegal =
            ["a( a) =", "a( a? =aa", "a( a) b( b) =ba", "a( a! =a", "a( =a = a)", "a( b( a) b) =ab =ba"];
        for steps in illegal {
            assert!(judged(steps).is_err_and(|why| why.starts_with("I14")), "{steps}");
        }
    }

    #[test]
    fn a_search_that_exceeds_its_budget_does_not_pass() {
        let steps = "a( b( c( d( e( f( g( h( i( a) b) c) d) e) f) g) h) i)";
        assert!(judged(steps).is_err_and(|why| why.starts_with("undecided")));
    }
}
