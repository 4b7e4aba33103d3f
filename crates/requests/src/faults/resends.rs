//! Finds the writes that are sent again after a timeout, and whether that is why a test fails.
//!
//! Twins cannot show that: a held request takes effect too, only later. The controls are two shorter holds instead, which
//! end just before and just after the second copy. They take almost the same time, and differ in that copy.

use super::comparison::RunComparison;
use super::symptoms::are_alike;
use super::traffic::SeenRequest;
use crate::wire::DataAccess;
use seedfast_campaign::user_error::UserError;
use seedfast_sim::RequestFault::HeldReply;
use seedfast_sim::{Nanos, TestEnding};
use std::collections::BTreeSet;

/// It is longer than a round trip, and shorter than a timeout.
pub(super) const MARGIN: Nanos = 10_000_000;

/// The second copy of a request whose reply is held.
#[derive(Clone, Copy)]
pub(super) struct RequestResend {
    /// The time since the fault.
    after: Nanos,
    /// Whether it is on the same connection, which stays open although the caller has a timeout.
    pub(super) shares_connection: bool,
    is_refused: bool,
}

impl RequestResend {
    /// A copy has the same shape, because it may have a new id or time.
    pub(super) fn find(
        baseline: &[SeenRequest],
        own: &SeenRequest,
        requests: &[SeenRequest],
        injected: Nanos,
    ) -> Option<Self> {
        let is_alike = |one: &&SeenRequest| one.shape_id == own.shape_id;
        let usual: BTreeSet<_> = baseline
            .iter()
            .filter(|one| one.shape.access != DataAccess::Routine)
            .map(|one| one.shape_id)
            .collect();
        // A failed test omits its later requests, so those in a row are counted too.
        let [(all_before, row_before), (all, row)] = [baseline, requests].map(|requests| {
            let later = requests.iter().filter(|one| one.at >= own.at && usual.contains(&one.shape_id));
            (later.clone().filter(is_alike).count(), later.take_while(is_alike).count())
        });
        let copy = requests.iter().filter(is_alike).find(|one| one.at >= injected.saturating_add(MARGIN))?;
        (all > all_before || row > row_before).then(|| RequestResend {
            after: copy.at - injected,
            shares_connection: copy.place.stream == own.place.stream,
            is_refused: copy.traits.is_error,
        })
    }
}

impl RunComparison<'_> {
    /// Whether the test fails because a write was sent again after a timeout.
    pub(super) fn fails_by_resend(&mut self) -> Result<bool, UserError> {
        let run = self.run.clone();
        let Some(resend) = run.resend else { return Ok(false) };
        let has_effect = match self.request().shape.access {
            DataAccess::Cumulative => true,
            access => access == DataAccess::Write && run.has_new_reply,
        };
        if !has_effect
            || !matches!(run.test.ending, TestEnding::Failed | TestEnding::Raised)
            || (self.is_reported() && !resend.is_refused)
        {
            return Ok(false);
        }
        let request = self.schedule.request;
        if !are_alike(&self.control(request, HeldReply(resend.after + MARGIN))?.test, &run.test) {
            return Ok(false);
        }
        // After a backoff, the timeout itself lies further back.
        let mut hold = resend.after - MARGIN;
        while hold >= MARGIN {
            let earlier = self.control(request, HeldReply(hold))?;
            if earlier.resend.is_none() {
                return Ok(!are_alike(&earlier.test, &run.test));
            }
            hold /= 2;
        }
        Ok(true)
    }
}
