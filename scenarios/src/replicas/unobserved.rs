//! Checks that observations have no effect. On a real machine they are disabled, and a process that behaves differently
//! without them is not the one that was simulated.
//!
//! [`Compared`] passes every input to two replicas, only one of which records observations, and compares the effects
//! of each turn.

use seedfast_core::{Input, Now, ObservationKind, Outbox, Output, Process};

/// A process, and the same process without observations.
pub struct Compared {
    observed: Box<dyn Process>,
    unobserved: Box<dyn Process>,
    out: Outbox,
    outputs: Vec<Output>,
}

impl Compared {
    /// Pairs two processes that must have the same effects.
    pub fn new(observed: Box<dyn Process>, unobserved: Box<dyn Process>) -> Self {
        Compared { observed, unobserved, out: Outbox::new(false), outputs: Vec::new() }
    }
}

impl Process for Compared {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let (name, earlier) = (input.name(), out.outputs().len());
        self.unobserved.turn(now, input.clone(), &mut self.out);
        self.observed.turn(now, input, out);
        // Most turns have no outputs.
        if out.outputs().len() == earlier && self.out.outputs().is_empty() {
            return;
        }
        let outputs = &out.outputs()[earlier..];
        let effects = outputs.iter().filter(|output| !matches!(output, Output::Observe { .. }));
        if !effects.eq(self.out.outputs()) {
            out.observe(ObservationKind::CONTRACT, |text| {
                text.extend_from_slice(
                    b"unobserved: a turn has other effects without observations, on input ",
                );
                text.extend_from_slice(name.as_bytes());
            });
        }
        self.out.swap(&mut self.outputs);
        for output in self.outputs.drain(..) {
            match output {
                Output::Send { frame: bytes, .. } | Output::Respond { bytes, .. } => {
                    self.out.pool().recycle(bytes)
                }
                Output::Submit { chain, .. } => self.out.recycle_chain(chain),
                _ => {}
            }
        }
    }

    super::forward_queries_to!(observed);
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::{Instant, TimerId, WallTime};

    /// Sets a timer; if `true`, only while observations are recorded, which is the defect to catch.
    struct ObservationDependent(bool);

    impl Process for ObservationDependent {
        fn turn(&mut self, _: Now, _: Input, out: &mut Outbox) {
            out.sometimes(true, "a turn");
            if !self.0 || out.observing() {
                out.timer(TimerId(1), None);
            }
        }
    }

    #[test]
    fn a_process_whose_outputs_depend_on_observation_violates_a_contract() {
        for bad in [false, true] {
            let mut compared =
                Compared::new(Box::new(ObservationDependent(bad)), Box::new(ObservationDependent(bad)));
            let mut out = Outbox::new(true);
            let now = Now { monotonic: Instant::from_nanos(1), wall: WallTime(1) };
            compared.turn(now, Input::EndOfBurst, &mut out);
            let broken = |output: &Output| matches!(output, Output::Observe { kind, .. } if *kind == ObservationKind::CONTRACT);
            assert_eq!(out.outputs().iter().any(broken), bad);
        }
    }
}
