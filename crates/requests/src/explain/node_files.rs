//! `replay --files`: copies files out of the nodes, in a further run that has to give the same trace.
//!
//! A damaged sector shows only once the node has read it, and a cluster that does not boot gives no copy.
//!
//! The copy leaves out owners, set-id bits, special files, private files and unchanged files of your machine. Symbolic
//! links are rewritten to stay within it.

use seedfast_boundary::Instant;
use seedfast_campaign::files::plain;
use seedfast_campaign::options::ReplayArgs;
use seedfast_campaign::programs::{explain, seconds};
use seedfast_campaign::text::count;
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{DIAGNOSIS_SLOWDOWN, Trial, guarded};
use seedfast_sim::explanation::{CopiedFiles, ExplanationRequest, FileCopyRequest};
use seedfast_sim::{NoTrace, Outcome, RunRequest, Scenario};
use std::path::Path;
use std::{fs, io};

/// The directory in the destination that has the copies until all are complete.
const INCOMPLETE: &str = ".incomplete";
/// Maximum number of paths that are named as left out.
const MOST_NAMED: usize = 3;

/// The copy that the options ask for.
pub(super) struct PlannedCopy<'a> {
    scenario: &'static dyn Scenario,
    options: &'a ReplayArgs,
    destination: &'a Path,
    sources: Vec<(u8, Option<String>)>,
}

/// Parses `HOST[:PATH]`.
fn source(text: &str, hosts: &[String]) -> Result<(u8, Option<String>), UserError> {
    let (host, path) = text.split_once(':').map_or((text, None), |(host, path)| (host, Some(path)));
    let Some(node) = hosts.iter().position(|name| name == host) else {
        let hosts = hosts.join(", ");
        return Err(UserError::new(format!(
            "--files-of {text}: there is no host `{host}`; begin with one of {hosts}"
        )));
    };
    if path.is_some_and(|path| !path.starts_with('/')) {
        return Err(UserError::new(format!("--files-of {text}: write an absolute path, as in {host}:/data")));
    }
    Ok((node as u8, path.map(str::to_owned)))
}

impl<'a> PlannedCopy<'a> {
    /// Checks the options, before any time is spent on the run.
    pub(super) fn of(
        scenario: &'static dyn Scenario,
        options: &'a ReplayArgs,
        destination: &'a Path,
    ) -> Result<Self, UserError> {
        let hosts = scenario.node_names();
        let named = if options.files_of.is_empty() { &hosts } else { &options.files_of };
        let sources = named.iter().map(|text| source(text, &hosts)).collect::<Result<_, _>>()?;
        let copy = PlannedCopy { scenario, options, destination, sources };
        match destination.read_dir().map(|mut entries| entries.next().is_none()) {
            Ok(false) => Err(copy.unusable(&io::ErrorKind::DirectoryNotEmpty.into())),
            Err(why) if why.kind() != io::ErrorKind::NotFound => Err(copy.unusable(&why)),
            _ => Ok(copy),
        }
    }

    fn unusable(&self, why: &io::Error) -> UserError {
        UserError::new(format!(
            "--files {}: {}; name a new or empty directory",
            self.destination.display(),
            plain(why)
        ))
    }

    /// Copies the files of the run that had this outcome, and returns the lines that report it.
    pub(super) fn write(&self, case: &Trial, outcome: &Outcome) -> Result<String, UserError> {
        let incomplete = self.destination.join(INCOMPLETE);
        // Of two replays with one destination, only one creates this directory.
        let created = fs::create_dir_all(self.destination).and_then(|()| fs::create_dir(&incomplete));
        created.map_err(|why| self.unusable(&why))?;
        let staged = incomplete.join("nodes");
        let publish = |(host, copied): (String, CopiedFiles)| {
            let path = self.destination.join(&host);
            fs::rename(staged.join(&host), &path).map_err(|why| self.unusable(&why))?;
            Ok(lines(&path, &copied, outcome))
        };
        let text = self
            .replay_into(&staged, case, outcome)
            .and_then(|nodes| nodes.into_iter().map(publish).collect());
        let _ = fs::remove_dir_all(incomplete);
        text
    }

    fn replay_into(
        &self,
        directory: &Path,
        case: &Trial,
        outcome: &Outcome,
    ) -> Result<Vec<(String, CopiedFiles)>, UserError> {
        let mut files = FileCopyRequest::default();
        files.directory = std::path::absolute(directory).map_err(|why| self.unusable(&why))?.into();
        files.sources.clone_from(&self.sources);
        let PlannedCopy { scenario, options, .. } = *self;
        let Trial { seed, plan } = case.clone();
        let until = options.until_time()?.map(|until| Instant::from_nanos(until.as_nanos() as u64));
        let replayed = guarded(options.watchdog.saturating_mul(DIAGNOSIS_SLOWDOWN), move || {
            let mut request = ExplanationRequest::of(RunRequest { until, ..RunRequest::whole(seed, &plan) });
            request.files = Some(&files);
            explain(scenario, request, &mut NoTrace)
        })?;
        let explanation = replayed
            .ok_or_else(|| UserError::new("--files: the copy took too long; use a longer --watchdog"))??;
        let Some(explanation) =
            explanation.filter(|explanation| explanation.trace_hash == outcome.trace_hash)
        else {
            return Err(UserError::new(
                "--files: a second run had another trace, so nothing was copied; --check finds the difference",
            ));
        };
        let mut nodes = Vec::new();
        for node in explanation.nodes {
            let Some(copied) = node.copied else { continue };
            let copied = copied.map_err(|why| UserError::new(format!("--files: {} {why}", node.name)))?;
            nodes.push((node.name, copied));
        }
        Ok(nodes)
    }
}

fn lines(path: &Path, copied: &CopiedFiles, outcome: &Outcome) -> String {
    let mut text = format!(
        "  files        {}: {}, {}, as at {}, not masked\n",
        path.display(),
        count(copied.count, "file"),
        count(copied.bytes, "byte"),
        seconds(outcome.sim_nanos)
    );
    if !copied.withheld.is_empty() {
        let named = Vec::from_iter(
            copied.withheld.iter().take(MOST_NAMED).map(|path| path.escape_debug().to_string()),
        );
        let rest = copied.withheld.len() - named.len();
        let more = if rest > 0 { format!(" and {rest} more") } else { String::new() };
        text +=
            &format!("  left out     as private, or as files of this machine: {}{more}\n", named.join(", "));
    }
    text
}
