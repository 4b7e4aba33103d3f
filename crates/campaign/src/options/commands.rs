//! The options of the commands that run many seeds, which both the command line and a test fill in.

use crate::base::seeds::{Seeds, Shard};
use crate::base::user_error::UserError;
use crate::options::words::FromWords;
use crate::options::{nanoseconds, number};
use crate::run::pool::{MOST_JOBS, processors};
use crate::store::bundle::FailureRate;
use std::path::PathBuf;
use std::time::Duration;

/// Default duration of a campaign or an exploration if neither a number of seeds nor a duration was given.
pub const DEFAULT_DURATION: Duration = Duration::from_secs(20);
/// Default directory for bundles and cases, without `--out`.
pub const DEFAULT_DIRECTORY: &str = "seedfast-failures";

/// The default of `run --rerun` for the first seeds.
pub(crate) const RERUN_PERCENT: u8 = 10;
/// The default of `run --watchdog`.
pub(crate) const WATCHDOG: Duration = Duration::from_secs(60);

/// The options of `run`.
#[cfg_attr(feature = "commands", derive(clap::Args))]
#[derive(FromWords)]
pub(crate) struct RunArgs {
    /// Cluster files, or names of scenarios [default: all built-in ones without a planted bug]
    #[arg(value_name = "SCENARIO")]
    pub(crate) scenarios: Vec<String>,
    /// Run N seeds from a base that the build determines, or those from A to before B
    #[arg(long, value_name = "N | A..B")]
    pub(crate) seeds: Option<Seeds>,
    /// Stop after 1,000 successive seeds without a new behaviour, or sooner by --seeds or --for; for protocols
    #[arg(long)]
    pub(crate) until_flat: bool,
    /// Begin at a new base each time, and print it; for a nightly job
    #[arg(long)]
    pub(crate) fresh: bool,
    /// Do not try the files in seedfast-regressions before the seeds
    #[arg(long)]
    pub(crate) no_regressions: bool,
    #[command(flatten)]
    pub(crate) campaign: CampaignOptions,
}

/// The options that `run` and `explore` share.
#[cfg_attr(feature = "commands", derive(clap::Args))]
#[derive(FromWords)]
pub(crate) struct CampaignOptions {
    /// Number of runs in parallel [default: one for each CPU]
    #[arg(long, short, value_name = "N", value_parser = jobs)]
    pub(crate) jobs: Option<u16>,
    /// Start no run after this time; shrinking a failure comes on top
    #[arg(long = "for", value_name = "TIME", value_parser = nanoseconds)]
    pub(crate) limit: Option<Duration>,
    /// Run only the I-th of N parts of the runs, counted from 1; `auto` reads both from Slurm, Kubernetes or CI,
    /// `auto/N` only I
    #[arg(long, value_name = "I/N | auto")]
    pub(crate) shard: Option<Shard>,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) ci: CiOptions,
    /// Directory for the bundles of failing runs [default: seedfast-failures]; if given, the results of the campaign
    /// are saved there too, for --resume and `merge`
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Continue the interrupted campaign in --out, or start it; reject the directory of another campaign
    #[arg(long, requires = "out")]
    pub(crate) resume: bool,
    /// Continue after a failure instead of stopping at the lowest seed or schedule that failed
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Do not shrink the first failure of each kind afterwards, which takes 30 s each, and up to 150 s for slow programs
    #[arg(long)]
    pub(crate) no_shrink: bool,
    /// Percentage of runs that are repeated and compared byte for byte; a value above 0 adds the first of each scenario
    /// [default: up to 10 in the first 100 runs, then 2]
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    pub(crate) rerun: Option<u8>,
    /// Real time after which a run counts as looping forever
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = nanoseconds)]
    pub(crate) watchdog: Duration,
}

impl CampaignOptions {
    pub(crate) fn jobs(&self) -> usize {
        self.jobs.map_or_else(processors, usize::from)
    }
}

/// The options of the reports of a campaign.
#[cfg_attr(feature = "commands", derive(clap::Args))]
#[derive(FromWords)]
pub(crate) struct CiOptions {
    /// Print all counters, and the last events and the shrunk plan of each failure
    #[arg(long, short)]
    pub(crate) verbose: bool,
    /// Write the results as one self-contained page; this replays the runs that it draws
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// Write the results as JUnit XML, for CI
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Also print the failures as annotations of GitHub Actions; this is the default there
    #[arg(long)]
    pub(crate) annotate: bool,
    /// Also exit with 1 for the warnings that few seeds can have by chance, such as that of a rule that injected nothing
    #[arg(long)]
    pub(crate) strict: bool,
}

/// The options of `merge`.
#[cfg_attr(feature = "commands", derive(clap::Args))]
#[derive(FromWords)]
pub(crate) struct Merge {
    /// The --out directories of the parts, or a directory that contains them
    #[arg(value_name = "DIR", required = true)]
    pub(crate) directories: Vec<PathBuf>,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Exit with 0 if no invariant broke, even if parts are missing or were interrupted
    #[arg(long)]
    pub(crate) partial: bool,
    #[command(flatten)]
    pub(crate) ci: CiOptions,
}

/// The options of `shrink`.
#[cfg_attr(feature = "commands", derive(clap::Args))]
#[derive(FromWords)]
pub(crate) struct Shrink {
    /// A cluster file or scenario, or the bundle of a failed seed
    #[arg(value_name = "SCENARIO | BUNDLE")]
    pub(crate) what: String,
    /// The seed; after a cluster file, also a bundle
    pub(crate) seed: Option<String>,
    /// File for the shrunk bundle [default: seedfast-failures/SCENARIO-SEED-shrunk.repro]
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Also print the shrunk case as a test to paste
    #[arg(long)]
    pub(crate) test: bool,
    /// Also print the shrunk case as a table `[script]`, to paste at the end of its cluster file
    #[arg(long)]
    pub(crate) script: bool,
    /// Stop after this time and write the simplest case so far
    #[arg(long = "for", value_name = "TIME", default_value = "2m", value_parser = nanoseconds)]
    pub(crate) limit: Duration,
    /// Number of runs in parallel [default: one for each CPU]
    #[arg(long, short, value_name = "N", value_parser = jobs)]
    pub(crate) jobs: Option<u16>,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Real time after which a run counts as looping forever
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = nanoseconds)]
    pub(crate) watchdog: Duration,
}

/// The options of `why`.
#[cfg_attr(feature = "commands", derive(clap::Args))]
#[derive(FromWords)]
pub(crate) struct WhyArgs {
    /// A cluster file or scenario, or the bundle of a failed seed
    #[arg(value_name = "SCENARIO | BUNDLE")]
    pub(crate) what: String,
    /// The seed; after a cluster file, also a bundle
    pub(crate) seed: Option<String>,
    /// Maximum number of runs, from 100 to 100,000
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = runs)]
    pub(crate) runs: u64,
    /// File for the picture with the curve [default: SCENARIO-SEED-why.html]
    #[arg(long, value_name = "FILE.html")]
    pub(crate) out: Option<PathBuf>,
    /// Start no run after this time
    #[arg(long = "for", value_name = "TIME", default_value = "10m", value_parser = nanoseconds)]
    pub(crate) limit: Duration,
    /// Number of runs in parallel [default: one for each CPU]
    #[arg(long, short, value_name = "N", value_parser = jobs)]
    pub(crate) jobs: Option<u16>,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Real time after which a run counts as looping forever
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = nanoseconds)]
    pub(crate) watchdog: Duration,
}

/// The options of `fixed`.
#[cfg_attr(feature = "commands", derive(clap::Args))]
#[derive(FromWords)]
pub(crate) struct FixedArgs {
    /// The bundle of the failure, as it was saved before the fix
    pub(crate) bundle: PathBuf,
    /// Confidence with which the former failure rate has to be ruled out, from 50 to below 100
    #[arg(long, value_name = "PERCENT", default_value_t = 99.0, value_parser = confidence)]
    pub(crate) confidence: f64,
    /// The failure rate before the fix, such as 3/200 [default: the one that the bundle records]
    #[arg(long, value_name = "FAILED/SEEDS")]
    pub(crate) rate: Option<FailureRate>,
    /// Number of runs of the bundle's faults with other draws and nearby times; with 0, only fresh seeds decide [default: up to 200]
    #[arg(long, value_name = "N")]
    pub(crate) variations: Option<u64>,
    /// Directory for the bundle of a run that fails [default: seedfast-failures]
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Start no run after this time, and use it for fresh seeds even if variations have decided [default: at most 10m]
    #[arg(long = "for", value_name = "TIME", value_parser = nanoseconds)]
    pub(crate) limit: Option<Duration>,
    /// Number of runs in parallel [default: one for each CPU]
    #[arg(long, short, value_name = "N", value_parser = jobs)]
    pub(crate) jobs: Option<u16>,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Real time after which a run counts as looping forever
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = nanoseconds)]
    pub(crate) watchdog: Duration,
}

/// The options of `keep`.
#[cfg(feature = "commands")]
#[derive(clap::Args)]
pub(crate) struct KeepArgs {
    /// The bundles of failures, preferably shrunk ones
    #[arg(value_name = "BUNDLE", required = true)]
    pub(crate) bundles: Vec<PathBuf>,
}

fn jobs(text: &str) -> Result<u16, UserError> {
    number(text, 1..=MOST_JOBS).map(|jobs| jobs as u16)
}

fn percent(text: &str) -> Result<u8, UserError> {
    number(text, 0..=100).map(|percent| percent as u8)
}

fn runs(text: &str) -> Result<u64, UserError> {
    number(text, 100..=100_000)
}

fn confidence(text: &str) -> Result<f64, UserError> {
    let percent = text.trim_end_matches('%').parse().ok().filter(|percent| (50.0..100.0).contains(percent));
    percent.ok_or_else(|| UserError::new("write a percentage from 50 to below 100, such as 99.9"))
}
