//! Reads the exceptions and the fatal errors of a JVM.

use crate::errors::stack::read_stack;
use crate::errors::watch::{ErrorSeverity, ErrorSign};
use crate::errors::{ErrorFormat, ErrorReport, class_and_message};
use crate::frames::{OwnedFrame, source_frame};
use crate::text::{before, contains_any, is_indented, path_and_line};

const UNCAUGHT: &str = "Exception in thread ";
const CAUSE: &str = "Caused by: ";
/// The beginnings of the lines after which it gives up.
const FATAL_ERRORS: [&str; 3] = [
    "# A fatal error has been detected by the Java Runtime Environment",
    "# There is insufficient memory for the Java Runtime Environment",
    "Terminating due to java.lang.OutOfMemoryError",
];
/// The subclasses of `VirtualMachineError`.
const FATAL_CLASSES: &str = "java.lang.OutOfMemoryError java.lang.StackOverflowError java.lang.InternalError";

pub(super) const FORMAT: ErrorFormat = ErrorFormat {
    read,
    sign,
    mistakes: "ArithmeticException ArrayIndexOutOfBoundsException ClassCastException ConcurrentModificationException \
        IndexOutOfBoundsException NullPointerException OutOfMemoryError StackOverflowError",
    naming_classes: "NullPointerException",
    general_classes: "IOException ConnectException SocketException SocketTimeoutException NoRouteToHostException",
    ..ErrorFormat::NONE
};

fn sign(line: &str) -> Option<ErrorSign> {
    let is_uncaught = line.starts_with(UNCAUGHT);
    if FATAL_ERRORS.iter().any(|start| line.starts_with(start))
        || (is_uncaught && contains_any(line, FATAL_CLASSES))
    {
        return Some(ErrorSign::Unhandled(ErrorSeverity::Fatal));
    }
    is_uncaught.then_some(ErrorSign::Unhandled(ErrorSeverity::Exception))
}

/// Reads `at app//Shop.pay(Shop.java:12) ~[shop.jar]`. A dump of threads has the module before the file.
pub(super) fn frame(line: &str) -> Option<OwnedFrame> {
    let call = line.trim_start().strip_prefix("at ").filter(|_| is_indented(line))?;
    let (function, rest) = call.split_once('(')?;
    let place = before(rest, ")").rsplit('/').next()?;
    let source = path_and_line(place);
    // .NET has the parameters in these parentheses.
    let has_place = source.is_some() || line.starts_with('\t');
    if !has_place || function.ends_with(' ') || function.contains("$$Lambda") {
        return None;
    }
    Some(source_frame(function.rsplit('/').next()?, source))
}

fn read(lines: &[&str], at: usize) -> Option<ErrorReport> {
    let mut report = read_stack(lines, at, frame, &[CAUSE, "Suppressed: "])?;
    if let Some((_, rest)) = report.summary.strip_prefix(UNCAUGHT).and_then(|rest| rest.split_once("\" ")) {
        let error = class_and_message(rest);
        report.error.class = error.class;
        report.error.message = error.message;
    }
    if let Some(cause) = lines[at..report.lines.end].iter().rfind(|line| line.starts_with(CAUSE)) {
        report.summary += &format!("; {cause}");
    }
    Some(report)
}
