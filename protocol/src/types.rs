//! The test that detects an incompatible change of a protocol's types before it is deployed.

use crate::Protocol;
use seedfast_protocol_core::types::{ADVICE, all_shapes};
use seedfast_typed::{TypeShapes, TypedService};
use std::io::Write;
use std::path::Path;
use std::{fs, io};

const HEADING: &str =
    "# The shapes of a protocol's types, format 1. `Protocol::check_types` maintains this file.";

impl<S: TypedService> Protocol<S> {
    /// Compares the types of messages, requests, responses, records and checkpoints with those in `file`. Call it in a
    /// test, and commit the file. The first call creates it, and a compatible change updates it. A log is found if its node
    /// opens it in `start`.
    ///
    /// Some parts of a type cannot be compared: those beyond 48 levels or 4,000 parts, and the elements of a tuple after one
    /// whose `Deserialize` rejects the sample values. With `panic = "abort"`, neither can the elements of a tuple after a
    /// type of your own, nor the values of a map whose keys have such a type. A node names the first skipped part in a
    /// warning.
    ///
    /// A real node keeps the shapes of its log in the file `types` of its data directory. If your own `Deserialize` reads
    /// several versions, delete that file when you deploy it.
    ///
    /// # Panics
    /// If this build would misread or refuse a value of the types in the file; the message names the difference. Also if
    /// the file is missing while the variable `CI` is set, because then nothing would ever be compared.
    #[track_caller]
    pub fn check_types(&self, file: impl AsRef<Path>) {
        if let Err(why) = check_file(&all_shapes(&self.definition), file.as_ref()) {
            panic!("{}: {why}", file.as_ref().display());
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "it runs outside of the simulation")]
fn check_file(current: &TypeShapes, file: &Path) -> Result<(), String> {
    let saved = match fs::read_to_string(file) {
        Ok(text) => text.parse().and_then(|saved| match saved == TypeShapes::default() {
            true => Err("it has no shapes".to_owned()),
            false => Ok(saved),
        }),
        Err(why) if why.kind() != io::ErrorKind::NotFound => Err(format!("it cannot be read ({why})")),
        Err(_) if std::env::var_os("CI").is_some() => {
            return Err("the file is missing: run this test outside of CI, and commit the file".to_owned());
        }
        Err(_) => Ok(TypeShapes::default()),
    };
    let saved = saved.map_err(|why| format!("{why}: restore the file from version control"))?;
    if let Ok(Some(difference)) | Err(difference) = current.compare(&saved) {
        return Err(format!(
            "this file has other types than the program ({difference}): {ADVICE}; if they were never deployed, delete the file"
        ));
    }
    if let Some(place) = current.untraceable() {
        // Unlike `eprintln`, this is shown by a test that passes.
        let _ = writeln!(
            io::stderr(),
            "note: the type at `{place}` cannot be traced, so a change of it would go undetected"
        );
    }
    let updated = current.succeeding(&saved);
    if updated == saved {
        return Ok(());
    }
    fs::create_dir_all(file.parent().unwrap_or(file))
        .and_then(|()| fs::write(file, format!("{HEADING}\n{updated}")))
        .map_err(|why| format!("it cannot be written: {why}"))
}
