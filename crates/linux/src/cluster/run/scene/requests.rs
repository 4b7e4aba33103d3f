//! Continues a run with another fault at a request. Until its request is sent, such a fault has no effect.

use super::ProgramScene;
use crate::cluster::suites::heal_delay;
use crate::kernel::ClusterSettings;
use seedfast_sim::{Fault, Nanos, Plan, RequestDeviation, RequestFault};

impl ProgramScene {
    /// Whether the run so far is independent of the fault, the repeats and the delay of a plan.
    pub(crate) fn precedes(&self, now: Nanos, deviation: &RequestDeviation, plan: &Plan) -> bool {
        let Some(log) = self.kernels[0].borrow().network_use().conversations.clone() else { return false };
        let RequestDeviation { fault, place, .. } = *deviation;
        let written = log.borrow().written(place);
        let is_at_request = fault == RequestFault::LostRequest || fault.is_only_twin();
        let heal = plan.schedule.faults.iter().find(|timed| timed.fault == Fault::Heal);
        written.request <= place.request
            && (is_at_request || written.reply <= place.reply)
            && (heal_delay(plan) == 0 || heal.is_some_and(|heal| now < heal.at))
            && !self.drivers.suites.iter().any(|suite| suite.has_verdict())
    }

    /// Continues with a plan that the run [precedes](Self::precedes), and that differs from its own in nothing else.
    pub(crate) fn replace_fault(&mut self, deviation: &RequestDeviation, plan: &Plan) {
        let request_faults = vec![(deviation.fault, deviation.place)];
        self.settings = ClusterSettings { request_faults, ..ClusterSettings::clone(&self.settings) }.into();
        self.kernels.iter().for_each(|kernel| kernel.borrow_mut().replace_settings(self.settings.clone()));
        self.drivers.suites.iter().for_each(|suite| suite.replace_ending(plan));
        self.healing.delay = heal_delay(plan);
    }
}
