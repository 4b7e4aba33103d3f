//! What releases offered under other names or in other forms. `execute` and `plans` convert the frozen plan.
//! `docs/simulating/upgrading.md` lists what has no alias.

#![allow(deprecated)]

pub mod execute;
pub(crate) mod names;
pub(crate) mod plans;

use crate::engine::campaign::{
    Campaign, CampaignCheckpoint, CampaignError, CampaignProgress, Findings, Signature, Sums,
};
use crate::engine::worker::FailedSeed;
use std::time::Duration;

#[doc(hidden)]
#[deprecated = "renamed to `user_error`"]
pub mod trouble {
    #[doc(hidden)]
    #[deprecated = "renamed to `UserError`"]
    pub type Trouble = crate::base::user_error::UserError;
}

impl Campaign {
    #[doc(hidden)]
    #[deprecated = "renamed to `resume`"]
    pub fn go_on(
        &self,
        sums: Sums,
        before: Duration,
        tick: &mut dyn FnMut(&CampaignProgress),
        keep: &mut dyn FnMut(&CampaignCheckpoint<'_>),
    ) -> Result<Findings, CampaignError> {
        self.resume(sums, before, tick, keep)
    }
}

impl Signature {
    #[doc(hidden)]
    #[deprecated = "use `merge`"]
    pub fn push(&mut self, failure: FailedSeed) {
        self.merge(Signature::new(failure));
    }
}
