//! The command `explore journal`: checks every image that a crash may leave of a journal, for many seeds on many workers.
//!
//! Sequences are numbered: first the named ones of each model, then those of the seeds. Workers take them in that
//! order, and after a violation no later one is started, so that the lowest violation is found whatever the number of
//! workers. The checks are in `seedfast_components::explore`; this module contains only the campaign around them.

mod report;

use clap::{Args, ValueEnum};
use seedfast_campaign::campaign::processors;
use seedfast_campaign::cli::progress::LINE_INTERVAL;
use seedfast_campaign::cli::{DEFAULT_DIRECTORY, DEFAULT_DURATION};
use seedfast_campaign::duration::human;
use seedfast_campaign::files;
use seedfast_campaign::options::nanoseconds;
use seedfast_campaign::panics;
use seedfast_campaign::seeds;
use seedfast_campaign::seeds::Seeds;
use seedfast_campaign::text::Console;
use seedfast_campaign::user_error::UserError;
use seedfast_components::explore::case::FORMAT;
use seedfast_components::explore::{
    CrashCase, Explorer, ExplorerTally, Limits, Sequence, generate, model_name, shrink,
};
use seedfast_crash_images::CrashModel;
use seedfast_sim::sorting::SharedSort;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

/// The options of `explore`.
#[derive(Args)]
pub(crate) struct Explore {
    /// The subject of the exploration
    #[arg(value_enum, hide = true)]
    pub(crate) subject: ExploreTarget,
    /// The media of the explored journals
    #[arg(long, value_enum, default_value = "both")]
    pub(crate) media: MediaChoice,
    /// The model of the contents of NVM after a crash [default: relaxed8]
    #[arg(long, value_enum)]
    pub(crate) model: Option<NvmModel>,
    /// Number of seeds after the named sequences, from a base that is derived from the build; or a range of seeds only
    #[arg(long, value_name = "N | A..B")]
    pub(crate) seeds: Option<Seeds>,
    /// Start no sequence after this number of new images
    #[arg(long, value_name = "N")]
    pub(crate) images: Option<u64>,
    /// Start no sequence after this time [default: 20s, without --seeds and --images]
    #[arg(long = "for", value_name = "TIME", value_parser = nanoseconds)]
    pub(crate) limit: Option<Duration>,
    /// Number of sequences that are explored in parallel [default: one for each CPU]
    #[arg(long, short, value_parser = clap::value_parser!(u16).range(1..=4096))]
    pub(crate) jobs: Option<u16>,
    /// Maximum number of nested crashes, each during the recovery from the one before it; up to 4
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(0..=4))]
    pub(crate) depth: u32,
    /// Save a violation as it was found, without shrinking it
    #[arg(long)]
    pub(crate) no_shrink: bool,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Directory for the case of a violation [default: seedfast-failures]
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
}

/// What can be explored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ExploreTarget {
    /// The journal.
    Journal,
}

/// The media of the explored journals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum MediaChoice {
    /// Persistent memory.
    Nvm,
    /// A disk of 512-byte sectors.
    Disk,
    /// Each sequence on both.
    Both,
}

/// Which images a crash may leave on NVM.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum NvmModel {
    /// Each word holds any value since its last fence.
    Relaxed8,
    /// Each line holds a prefix of its stores.
    Px86,
    /// Caches are durable.
    Eadr,
}

/// The settings of an exploration, which its report repeats.
pub(crate) struct ExploreSettings {
    pub(crate) models: Vec<CrashModel>,
    pub(crate) first: u64,
    pub(crate) end: u64,
    /// Whether the named sequences come first.
    named: bool,
    pub(crate) images: Option<u64>,
    pub(crate) limit: Option<Duration>,
    pub(crate) jobs: usize,
    pub(crate) limits: Limits,
}

/// The results of an exploration.
#[derive(Default)]
pub(crate) struct Exploration {
    pub(crate) total: ExplorerTally,
    pub(crate) wall: Duration,
    /// Total CPU time that the workers spent exploring.
    pub(crate) busy: Duration,
    pub(crate) case: Option<CrashCase>,
    pub(crate) shrunk: Option<CrashCase>,
    pub(crate) saved: Option<PathBuf>,
}

/// Explores and returns the exit code.
pub(crate) fn explore(options: &Explore, console: &mut Console<'_>) -> Result<u8, UserError> {
    let ExploreTarget::Journal = options.subject;
    let setting = setting(options)?;
    let directory = options.out.as_deref().unwrap_or(Path::new(DEFAULT_DIRECTORY));
    if options.out.is_some() {
        files::prepare_directory(directory)?;
    }
    if !options.json {
        console.print(&report::opening(&setting))?;
    }
    let mut found = run(&setting, console)?;
    if let Some(case) = &found.case {
        let shrunk = if options.no_shrink {
            case.clone()
        } else {
            console.note("  found a violation; shrinking it\n");
            let images = found.total.images;
            panics::quietly(|| shrink::shrink(case, setting.limits, images)).map_err(UserError::new)?
        };
        let replayed = panics::quietly(|| shrunk.replay(setting.limits)).map_err(UserError::new)?;
        if replayed.is_none() {
            console.note(
                "  warning: the violation cannot be reproduced from its path alone; this is a bug of the explorer\n",
            );
        }
        let path = directory.join(format!(
            "explore-{}-{}.repro",
            model_name(shrunk.sequence.shape.model),
            shrunk.sequence.name
        ));
        files::prepare_directory(directory)?;
        files::write(&path, shrunk.to_string().as_bytes())?;
        (found.shrunk, found.saved) = (Some(shrunk), Some(path));
    }
    if options.json {
        console.note(&report::violation(&found, seedfast_campaign::text::Paint(false)));
        console.print_json(&report::json(&setting, &found))?;
    } else {
        console.print(&report::summary(&setting, &found, console.paint()))?;
    }
    Ok(u8::from(found.case.is_some()))
}

/// Derives the settings from the command line.
fn setting(options: &Explore) -> Result<ExploreSettings, UserError> {
    let nvm = match options.model.unwrap_or(NvmModel::Relaxed8) {
        NvmModel::Relaxed8 => CrashModel::Relaxed8,
        NvmModel::Px86 => CrashModel::Px86,
        NvmModel::Eadr => CrashModel::Eadr,
    };
    let models = match options.media {
        MediaChoice::Nvm => vec![nvm],
        MediaChoice::Disk if options.model.is_some() => {
            return Err(UserError::new(
                "--model applies only to NVM, which --media disk does not explore; omit one of the two options",
            ));
        }
        MediaChoice::Disk => vec![CrashModel::Sectors],
        MediaChoice::Both => vec![nvm, CrashModel::Sectors],
    };
    let (first, end, named) = seeds::bounds(options.seeds);
    if options.images == Some(0) {
        return Err(UserError::new("0 images test nothing; explore at least one"));
    }
    let endless = options.seeds.is_none() && options.images.is_none();
    let usual = Limits::default();
    let images = options.images.map_or(usual.images, |images| images.min(usual.images));
    Ok(ExploreSettings {
        models,
        first,
        end,
        named,
        images: options.images,
        limit: options.limit.or(endless.then_some(DEFAULT_DURATION)),
        jobs: options.jobs.map_or_else(processors, usize::from),
        limits: Limits { depth: options.depth, images, ..usual },
    })
}

impl ExploreSettings {
    /// Returns the sequences in their order.
    fn sequences(&self) -> impl Iterator<Item = Sequence> + Send + use<> {
        let models = self.models.clone();
        let mut named: Vec<Sequence> = Vec::new();
        if self.named {
            named.extend(models.iter().flat_map(|model| generate::named(*model)));
            // Run each sequence on all models before the next one. The sort is stable, so it keeps the order of the
            // models.
            named.shared_sort_by_key(|sequence| sequence.seed);
        }
        let drawn = (self.first..self.end)
            .flat_map(move |seed| models.clone().into_iter().map(move |model| generate::drawn(model, seed)));
        named.into_iter().chain(drawn)
    }
}

/// State that workers share: the sequences that are left, and where to stop.
struct SequenceQueue<I> {
    sequences: I,
    next: u64,
    images: u64,
    /// No sequence after this one is started, because an earlier one broke a rule.
    stop: u64,
}

/// One explored sequence.
struct Explored {
    number: u64,
    tally: ExplorerTally,
    busy: Duration,
    /// The case of a violation, if there is one; or the reason why the explorer itself failed, which is no verdict.
    case: Result<Option<CrashCase>, String>,
}

fn run(setting: &ExploreSettings, console: &mut Console<'_>) -> Result<Exploration, UserError> {
    let begun = Instant::now();
    let queue =
        Mutex::new(SequenceQueue { sequences: setting.sequences(), next: 0, images: 0, stop: u64::MAX });
    let (results, arriving) = mpsc::channel::<Explored>();
    let mut found = Exploration::default();
    let mut lowest = u64::MAX;
    let mut failed = None;
    std::thread::scope(|scope| {
        for _ in 0..setting.jobs {
            let (queue, results) = (&queue, results.clone());
            scope.spawn(move || worker(setting, begun, queue, &results));
        }
        drop(results);
        let mut next_line = LINE_INTERVAL;
        loop {
            match arriving.recv_timeout(Duration::from_millis(200)) {
                Ok(explored) => {
                    found.total.add(&explored.tally);
                    found.busy += explored.busy;
                    match explored.case {
                        Ok(Some(case)) if explored.number < lowest => {
                            lowest = explored.number;
                            found.case = Some(case);
                        }
                        Ok(_) => {}
                        Err(why) => failed = Some(why),
                    }
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
            if begun.elapsed() >= next_line {
                next_line = begun.elapsed() + LINE_INTERVAL;
                console.note(&report::progress(&found, begun.elapsed()));
            }
        }
    });
    if let Some(why) = failed {
        return Err(UserError::new(format!("the explorer panicked, so there is no result: {why}")));
    }
    found.wall = begun.elapsed();
    Ok(found)
}

fn worker(
    setting: &ExploreSettings,
    begun: Instant,
    queue: &Mutex<SequenceQueue<impl Iterator<Item = Sequence>>>,
    results: &mpsc::Sender<Explored>,
) {
    let mut explorer = Explorer::new(setting.limits);
    loop {
        let (number, sequence) = {
            let Ok(mut queue) = queue.lock() else { return };
            let late = setting.limit.is_some_and(|limit| begun.elapsed() >= limit);
            let enough = setting.images.is_some_and(|images| queue.images >= images);
            if late || enough || queue.next >= queue.stop {
                return;
            }
            let Some(sequence) = queue.sequences.next() else { return };
            queue.next += 1;
            (queue.next - 1, sequence)
        };
        let (from, cpu) = (Instant::now(), thread_nanos());
        // A panic of the explored code is reported as a violation already, so the hook must not print it. A panic that
        // arrives here is the explorer's own.
        let explored = panics::quietly(|| explorer.explore(&sequence));
        let case = explored.map(|judged| judged.err().map(|violation| CrashCase::of(&sequence, &violation)));
        let tally = explorer.take_tally();
        if let Ok(mut queue) = queue.lock() {
            queue.images += tally.images;
            if !matches!(case, Ok(None)) {
                queue.stop = queue.stop.min(number);
            }
        }
        // Other threads may use the same core, so only the processor time of this thread counts.
        let spent = thread_nanos().zip(cpu).map(|(now, then)| Duration::from_nanos(now.saturating_sub(then)));
        let busy = spent.unwrap_or_else(|| from.elapsed());
        if results.send(Explored { number, tally, busy, case }).is_err() {
            return;
        }
    }
}

/// Returns the CPU time of this thread, if the kernel provides it.
fn thread_nanos() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    text.split(' ').next()?.parse().ok()
}

/// Returns the case in a file; `None` if the file contains something else.
///
/// # Errors
/// If the file contains a case that cannot be read.
pub(crate) fn case_in(path: &Path) -> Result<Option<CrashCase>, UserError> {
    if !path.is_file() {
        return Ok(None);
    }
    let text = files::read_text(path)?;
    if !text.starts_with(FORMAT) {
        return Ok(None);
    }
    let case = text.parse::<CrashCase>();
    case.map(Some).map_err(|why| {
        UserError::new(format!("{} cannot be replayed: {why}; correct it by hand", path.display()))
    })
}

/// Replays a case and returns the exit code.
pub(crate) fn replay(case: &CrashCase, console: &mut Console<'_>) -> Result<u8, UserError> {
    let from = Instant::now();
    let limits = Limits { depth: case.path.len() as u32, ..Limits::default() };
    let violation = panics::quietly(|| case.replay(limits)).map_err(UserError::new)?;
    let text = report::replayed(case, violation.as_ref(), &human(from.elapsed().as_nanos()), console.paint());
    console.print(&text)?;
    Ok(u8::from(violation.is_some()))
}
