//! The file of an export, and the report about it.

use crate::base::duration::approximate;
use crate::base::files;
use crate::base::text::{Console, count};
use crate::base::user_error::UserError;
use crate::otlp::{ExportError, ExportSummary};
use std::fs::File;
use std::io;
use std::path::Path;

/// Calls `export` with the file at `path`, which is replaced only if that writes a trace and succeeds.
///
/// # Errors
/// The export fails or is empty, or the file cannot be written.
pub fn write_traces(
    path: &Path,
    is_private: bool,
    export: impl FnOnce(File) -> Result<ExportSummary, UserError>,
) -> Result<ExportSummary, UserError> {
    // A link would be written in place, so that a refusal would leave half a file.
    let target = path.canonicalize().ok().filter(|_| path.is_symlink() && !files::is_stream(path));
    files::write_with(target.as_deref().unwrap_or(path), is_private, |file| {
        let summary = export(file.try_clone().map_err(|error| files::write_error(path, &error))?)?;
        if summary.traces == 0 {
            return Err(UserError::new(
                "no client has sent a request, so there is no trace to export: use `show` without --otlp, or `replay --verbose`",
            ));
        }
        Ok(summary)
    })
}

/// Returns the sentence for an export to `path` that has ended early.
pub fn export_error(error: ExportError, path: &Path) -> UserError {
    match error {
        ExportError::Write(error) if error.kind() == io::ErrorKind::BrokenPipe => {
            UserError::new(format!("the reader of {} has ended before the export", path.display()))
        }
        ExportError::Write(error) => files::write_error(path, &error),
        ExportError::AmbiguousResponse(node) => UserError::new(format!(
            "a response of n{node} has no sequence number, and several requests wait on its connection, so --otlp cannot \
             pair them: use `show` without it"
        )),
    }
}

/// Prints what an export has written, below a heading.
///
/// # Errors
/// The report cannot be printed.
pub fn print_summary(
    heading: &str,
    path: &Path,
    summary: &ExportSummary,
    console: &mut Console<'_>,
) -> Result<(), UserError> {
    let ExportSummary { traces, spans, unanswered, rejected, slowest } = *summary;
    let amounts = format!("{}, {}", count(traces, "trace"), count(spans, "span"));
    let mut text = format!("{heading}  the traces   {} ({amounts})\n", path.display());
    if let Some((duration, id)) = slowest {
        text += &format!("  the slowest  {id:032x}, with a response after {}\n", approximate(duration));
    }
    if unanswered > 0 {
        text += &format!("  no response  {}\n", count(unanswered, "trace"));
    }
    if rejected > 0 {
        text += &format!(
            "  errors       {} of the operations that a judge has rejected\n",
            count(rejected, "trace")
        );
    }
    // The report must not become a line of the export.
    if files::is_stream(path) {
        console.note(&text);
        return Ok(());
    }
    console.print(&text)
}
