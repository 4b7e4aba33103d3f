//! The first seed of `run --fresh`.

use crate::base::seeds::{self, Seeds};
use crate::base::user_error::UserError;
use crate::commands::run::SeedBase;
use crate::commands::state::SavedCampaign;
use crate::options::commands::RunArgs;
use crate::store::inputs::hash;
use std::hash::{BuildHasher, RandomState};

/// The variables whose values are the same in all jobs of one pipeline, and differ in the next.
const RUN_IDS: [&str; 6] = [
    "SEEDFAST_RUN_ID",
    "SLURM_ARRAY_JOB_ID",
    "GITHUB_RUN_ID",
    "CI_PIPELINE_ID",
    "BUILDKITE_BUILD_ID",
    "CIRCLE_WORKFLOW_ID",
];

/// Returns the first seed and the excluded end, with their origin.
pub(super) fn bounds(options: &RunArgs) -> Result<((u64, u64), SeedBase), UserError> {
    let count = match options.seeds {
        Some(Seeds::Range(first, end)) => {
            return Err(UserError::new(format!(
                "--fresh chooses the first seed, so it takes no range; write --seeds {}",
                end - first
            )));
        }
        Some(Seeds::Count(count)) => count,
        None => u64::MAX,
    };
    base(options).map(|(first, origin)| ((first, first.saturating_add(count)), origin))
}

fn base(RunArgs { campaign, .. }: &RunArgs) -> Result<(u64, SeedBase), UserError> {
    if let Some(directory) = campaign.out.as_deref().filter(|_| campaign.resume)
        && let Some(saved) = SavedCampaign::read(directory)?
    {
        return Ok((saved.first, SeedBase::Saved));
    }
    let id = if campaign.shard.is_some_and(|shard| shard.count > 1) {
        RUN_IDS.iter().find_map(|name| std::env::var(name).ok().filter(|id| !id.is_empty())).ok_or_else(|| {
            UserError::new("the shards of --fresh need one base; give them all the same new SEEDFAST_RUN_ID, such as the date")
        })?
    } else {
        RandomState::new().hash_one(0).to_string()
    };
    Ok((seeds::base(&hash(id.as_bytes())), SeedBase::Fresh))
}
