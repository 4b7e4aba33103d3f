//! The files of the page, which are part of the executable.

use crate::show::page::{DIAGRAM_SCRIPTS, THEME};

const SCRIPTS: [&str; 5] = [
    include_str!("../../assets/play-model.js"),
    include_str!("../../assets/play-stage.js"),
    include_str!("../../assets/play-history.js"),
    include_str!("../../assets/play-panels.js"),
    include_str!("../../assets/play-main.js"),
];

/// Returns the media type and the text of the file at `path`.
pub(super) fn file(path: &str) -> Option<(&'static str, String)> {
    match path {
        "/" => Some(("text/html", include_str!("../../assets/play.html").to_owned())),
        "/play.css" => Some(("text/css", [THEME, include_str!("../../assets/play.css")].concat())),
        "/play.js" => Some(("text/javascript", DIAGRAM_SCRIPTS.concat() + &SCRIPTS.concat())),
        _ => None,
    }
}
