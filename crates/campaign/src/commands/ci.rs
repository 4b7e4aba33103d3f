//! Writes a campaign's findings in the formats of CI systems, in addition to the report.

use crate::base::files;
use crate::base::text::Console;
use crate::base::user_error::UserError;
use crate::investigation::pictures::{CampaignPictures, Illustrator};
use crate::options::commands::CiOptions;
use crate::report::annotate;
use crate::report::conclusion::Conclusion;
use crate::report::junit;
use crate::report::page;

impl CiOptions {
    /// Runs before the campaign. The file then reports the campaign as unfinished, because the file of an earlier
    /// build may still exist.
    pub(crate) fn begin(&self) -> Result<(), UserError> {
        for (path, text) in [(&self.html, page::unfinished()), (&self.junit, junit::unfinished())] {
            if let Some(path) = path.as_ref().filter(|path| !files::is_stream(path)) {
                files::write(path, text.as_bytes())?;
            }
        }
        Ok(())
    }

    /// Runs after the campaign. `missing` describes what merged parts lack.
    pub(crate) fn write(
        &self,
        conclusion: &Conclusion,
        illustrator: &Illustrator<'_>,
        missing: &[String],
        is_json: bool,
        console: &mut Console<'_>,
    ) -> Result<(), UserError> {
        if let Some(path) = &self.junit {
            files::write(path, junit::file(conclusion, missing).as_bytes())?;
        }
        if self.annotate || annotate::is_github_step() {
            let lines = annotate::lines(conclusion, missing);
            // A runner executes commands on both streams, but a program that reads JSON reads only the results.
            if is_json {
                console.note_verbatim(&lines);
            } else {
                console.print_verbatim(&lines)?;
            }
        }
        if let Some(path) = &self.html {
            let wants_sample = conclusion.has_held() && conclusion.coverage.is_none();
            let pictures = match conclusion.interruption {
                Some(_) => CampaignPictures::default(),
                None => illustrator.pictures(&conclusion.findings, &conclusion.investigations, wants_sample),
            };
            files::write(path, page::file(conclusion, &pictures).as_bytes())?;
        }
        Ok(())
    }
}
