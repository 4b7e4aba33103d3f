//! Drives the process of a node only while its guard admits it: once the cluster has formed, and until the node is
//! excluded. Before and after that, the node keeps responding to probes and to `status`, which name the cause.

use super::{NodeHost, NodeLayout, NodeService};
use crate::exit_error::ExitError;
use crate::incarnation;
use crate::security::SecureRuntime;
use seedfast_boundary::{Incarnation, Input, Now, Outbox, Output, Process, Start};
use seedfast_runtime::runtime::clients::Clients;
use seedfast_runtime::runtime::drive::{DriveEnd, Ports, Tap, drive_wrapped};
use seedfast_runtime::runtime::race::{Either, race};
use seedfast_runtime::runtime::{Device, Runtime};
use seedfast_runtime::{client_responses, until_stopped, wake_connections};
use tracing::{error, info};

/// Shows the host every turn of the process, and passes it on to the server's own tap.
struct HostTap<'a, T> {
    host: &'a NodeHost,
    inner: &'a mut T,
    /// The clocks of the current burst.
    now: Now,
    is_last_turn: bool,
    clients: Clients,
    is_completed: fn(&[u8]) -> bool,
    /// Whether the guard has to learn of a request that the current burst completes.
    awaits_request: bool,
}

/// Takes the place of the process while that may not run.
struct RefusingProcess(fn(Input, &mut Outbox));

impl NodeHost {
    /// Runs until the process halts or the node is stopped.
    ///
    /// # Errors
    /// The incarnation cannot be counted.
    pub(super) async fn drive(
        &self,
        layout: &NodeLayout,
        service: &impl NodeService,
        (process, tap): (&mut impl Process, &mut impl Tap),
        mut start: Start,
        ports: &mut Ports<SecureRuntime, impl Device>,
    ) -> Result<DriveEnd, ExitError> {
        let NodeHost { secure, guard, .. } = self;
        if let Some(why) = guard.obstacle().filter(|_| !guard.is_excluded()) {
            info!("{why}");
            let decided = guard.until(|guard| guard.is_admitted() || guard.is_excluded());
            if let Either::Second(ended) = race(secure, decided, self.idle(layout, &start, ports)).await {
                return Ok(ended);
            }
        }
        if guard.is_admitted() {
            start.incarnation = self.count_incarnation(layout).await?;
            let mut tap = HostTap {
                host: self,
                inner: tap,
                now: secure.now(),
                is_last_turn: false,
                clients: ports.clients.clone(),
                is_completed: layout.process.is_completed,
                awaits_request: false,
            };
            let driven = drive_wrapped(secure, process, start.clone(), ports, &mut tap);
            if let Some(ended) = guard.while_admitted(driven).await {
                return Ok(ended);
            }
        }
        guard.obstacle().iter().for_each(|why| error!("{why}"));
        service.exclude();
        wake_connections(&ports.clients);
        Ok(self.idle(layout, &start, ports).await)
    }

    /// Returns the incarnation of the process. The first call counts it durably, and later ones do not wait.
    pub(super) async fn count_incarnation(&self, layout: &NodeLayout) -> Result<Incarnation, ExitError> {
        if !layout.process.numbers_incarnations {
            return Ok(Incarnation(1));
        }
        if self.incarnation.get() == 0 {
            let data = self.data.clone();
            let counted = self.files.run(move || incarnation::next(&data)).await.map_err(|why| {
                ExitError::of_io(
                    &why,
                    format!("{}: this start cannot be counted: {why}", self.data.display()),
                )
            })?;
            self.incarnation.set(counted.0);
        }
        Ok(Incarnation(self.incarnation.get()))
    }

    /// Runs without the process until the node is stopped.
    async fn idle(
        &self,
        layout: &NodeLayout,
        start: &Start,
        ports: &mut Ports<SecureRuntime, impl Device>,
    ) -> DriveEnd {
        match layout.process.refuse_input {
            Some(refuse) => {
                drive_wrapped(&self.secure, &mut RefusingProcess(refuse), start.clone(), ports, &mut ()).await
            }
            None => {
                until_stopped(&self.stop).await;
                DriveEnd::Stopped
            }
        }
    }
}

impl Process for RefusingProcess {
    fn turn(&mut self, _: Now, input: Input, out: &mut Outbox) {
        (self.0)(input, out);
    }
}

impl<T: Tap> Tap for HostTap<'_, T> {
    fn input(&mut self, now: Now, input: &Input) {
        if self.is_last_turn {
            self.awaits_request = self.host.guard.awaits_request();
        }
        self.now = now;
        self.is_last_turn = matches!(input, Input::EndOfBurst);
        if let Input::Completed { op, result } = input {
            self.host.figures.borrow_mut().device.complete(*op, result);
        }
        self.inner.input(now, input);
    }

    fn outputs(&mut self, outputs: &[Output]) {
        let mut figures = self.host.figures.borrow_mut();
        outputs.iter().for_each(|output| figures.device.count_output(self.now.monotonic, output));
        if self.is_last_turn {
            figures.count_burst(self.now.monotonic, self.host.secure.now().monotonic);
        }
        drop(figures);
        if self.awaits_request && client_responses(&self.clients, outputs).any(self.is_completed) {
            self.host.guard.note_request(&self.host.stop);
        }
        self.inner.outputs(outputs);
    }

    fn burst(&mut self) {
        self.inner.burst();
    }
}
