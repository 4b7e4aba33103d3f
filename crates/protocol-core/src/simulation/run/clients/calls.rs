//! Requests that go through the real client. It decides on their attempts, and the history believes its results.

use super::{ClientVerdict, CurrentRequest, ProtocolClients};
use crate::client::CallError;
use crate::simulation::run::full_stack::CallSetup;
use seedfast_boundary::Duration;
use seedfast_sim::{ClientOutbox, Nanos};
use seedfast_typed::TypedService;

impl<S: TypedService> ProtocolClients<S> {
    pub(super) fn begin_call(&mut self, id: usize, current: CurrentRequest) {
        let first = current.attempts.target();
        let setup = CallSetup {
            servers: self.servers.and_not(self.log.cut_off).with(first),
            first,
            members: self.servers,
            timeout: Duration::from_nanos(self.timeout),
            attempt_timeout: Duration::from_nanos(self.draw_attempt_timeout(id)),
            patience: Duration::from_nanos(self.current_patience()),
            is_healed: self.log.is_healed,
        };
        let (application, result) = &mut self.applications[id];
        *result = application.call::<S>(self.issued[current.index].request.clone(), setup);
        self.clients[id].current = Some(current);
    }

    pub(super) fn end_call(
        &mut self,
        id: usize,
        current: CurrentRequest,
        now: Nanos,
        out: &mut dyn ClientOutbox,
    ) -> ClientVerdict {
        let (application, result) = &mut self.applications[id];
        let result = result.take().expect("during a call, only its end fires the timer");
        if let Some(failure) = application.take_failure() {
            return Err(failure.into());
        }
        let (node, last_attempt) = application.end_call(&result, &mut self.evidence);
        self.log.retried_for = last_attempt.saturating_sub(current.began);
        let issued = &mut self.issued[current.index];
        issued.sequences = application.take_sequences();
        issued.server = application.take_last_node().unwrap_or(issued.server);
        // If the request has an effect all the same, the judges see that.
        if let Err(CallError::NotExecuted(_) | CallError::Forbidden(_)) = result {
            issued.sequences.clear();
        }
        let is_completed = result.is_ok();
        match result {
            Ok(response) => {
                issued.server = node;
                issued.response = Some(response);
            }
            Err(error) => issued.error = Some(error),
        }
        self.end_request(id, &current, is_completed, now, out)?;
        self.clients[id].server = node;
        Ok(())
    }

    /// Records the attempts of the calls that outlast the run. They may have been executed.
    pub(super) fn record_pending_calls(&mut self) {
        for (client, (application, _)) in self.clients.iter().zip(&self.applications) {
            if let Some(current) = &client.current {
                self.issued[current.index].sequences.extend(application.take_sequences());
            }
        }
    }
}
