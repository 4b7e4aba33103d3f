//! Runs a server's health check until it succeeds. Source: `HEALTHCHECK` in the reference of Dockerfiles.

use super::commands::CommandPurpose;
use crate::kernel::{Kernel, ReadySign};
use seedfast_boundary::NodeId;
use seedfast_sim::FailureName;
use std::time::Duration;

/// The attempts since the start of the program.
#[derive(Default)]
pub(in crate::kernel) struct HealthProbe {
    /// When the running attempt began.
    began_at: Option<u64>,
    ended_at: Option<u64>,
    failures: u32,
}

fn later(time: u64, by: Duration) -> u64 {
    time + by.as_nanos().min(1 << 60) as u64
}

impl Kernel {
    pub(super) fn check_health(&mut self) {
        let sign = self.awaited_sign();
        let Some(ReadySign::Command(check)) = sign.filter(|_| self.is_serving()) else { return };
        let now = self.caller.now();
        let started_at = self.operator.restarts.started_at;
        let last = self.program.health.ended_at.unwrap_or(started_at);
        let interval = check.start_interval.filter(|_| last < later(started_at, check.start_period));
        let next = later(last, interval.unwrap_or(check.interval));
        let began_at = self.program.health.began_at;
        let deadline = later(began_at.unwrap_or(now), check.timeout);
        match began_at {
            Some(_) if deadline <= now => self.kill_command(&CommandPurpose::HealthCheck),
            Some(_) => self.operate_at(deadline),
            None if now < next => self.operate_at(next),
            None => {
                let launch = self.setup.lifecycle.health_check.clone().expect("the sign has a command");
                self.program.health.began_at = Some(now);
                self.start_command(launch, CommandPurpose::HealthCheck);
                self.operate_at(deadline);
            }
        }
    }

    pub(super) fn end_health_check(&mut self, result: Result<(), String>) {
        let now = self.caller.now();
        let probe = &mut self.program.health;
        let began_at = probe.began_at.take().unwrap_or(now);
        probe.ended_at = Some(now);
        let readiness = &self.cluster.supervision.readiness;
        let Some(ReadySign::Command(check)) =
            self.progress.readiness.awaited_sign(readiness, self.setup.node)
        else {
            return;
        };
        let failure = match result {
            Ok(()) => return self.become_ready(),
            Err(_) if later(began_at, check.timeout) <= now => {
                format!("did not end within {:?}", check.timeout)
            }
            Err(failure) => failure,
        };
        probe.failures += u32::from(later(self.operator.restarts.started_at, check.start_period) <= began_at);
        // Docker goes on checking an unhealthy container, and only a dependant gives up on it.
        let may_recover = self.setup.container.root.is_some()
            && !readiness.with_dependants.contains(NodeId(self.setup.node));
        // Under faults, a correct server may need any number of attempts.
        if probe.failures >= check.retries.max(1) && readiness.is_calm_boot && !may_recover {
            let what = format!("is unhealthy: attempt {} of its health check {failure}", probe.failures);
            self.violate(FailureName::Ready, &what);
        }
        self.operator.health_failure = Some(failure);
    }

    /// Whether the program runs, and has failed its health check without ever passing it.
    pub fn is_unhealthy(&self) -> bool {
        self.program.health.failures > 0 && self.missing_sign().is_some()
    }

    /// Returns how the health check has failed last. It is not logged, because judges read notices too.
    pub fn health_failure(&self) -> Option<String> {
        self.operator.health_failure.clone()
    }
}
