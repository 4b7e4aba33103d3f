//! PHP.

use crate::Language;
use crate::errors::ErrorFormat;
use crate::errors::watch::{ErrorSeverity, ErrorSign};

pub(crate) const LANGUAGE: Language =
    Language { errors: ErrorFormat { sign, ..ErrorFormat::NONE }, ..Language::NONE };

fn sign(line: &str) -> Option<ErrorSign> {
    line.starts_with("PHP Fatal error:").then_some(ErrorSign::Message(ErrorSeverity::Exception))
}
