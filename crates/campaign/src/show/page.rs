//! The page: a template, its style, its scripts and the compressed data in one file.

use crate::base::markup::content;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;

const TEMPLATE: &str = include_str!("../../assets/show.html");
pub(crate) const THEME: &str = include_str!("../../assets/theme.css");
const STYLE: &str = include_str!("../../assets/show.css");

/// The scripts that draw the diagram, here and in `play`. They are concatenated in this order: each may use the
/// definitions of those before it.
pub(crate) const DIAGRAM_SCRIPTS: [&str; 12] = [
    include_str!("../../assets/data.js"),
    include_str!("../../assets/words.js"),
    include_str!("../../assets/address.js"),
    include_str!("../../assets/programs.js"),
    include_str!("../../assets/curve.js"),
    include_str!("../../assets/state.js"),
    include_str!("../../assets/filter.js"),
    include_str!("../../assets/scale.js"),
    include_str!("../../assets/colours.js"),
    include_str!("../../assets/lanes.js"),
    include_str!("../../assets/ground.js"),
    include_str!("../../assets/draw.js"),
];

/// The scripts of the rest of the page.
const SCRIPTS: [&str; 7] = [
    include_str!("../../assets/cycle.js"),
    include_str!("../../assets/pick.js"),
    include_str!("../../assets/minimap.js"),
    include_str!("../../assets/panel.js"),
    include_str!("../../assets/menu.js"),
    include_str!("../../assets/place.js"),
    include_str!("../../assets/main.js"),
];

/// Compression level of the data, from 0 to 10.
const LEVEL: u8 = 9;

/// Returns the whole page.
pub(crate) fn page(title: &str, data: &Value) -> String {
    let data =
        BASE64_STANDARD.encode(miniz_oxide::deflate::compress_to_vec(data.to_string().as_bytes(), LEVEL));
    let script = DIAGRAM_SCRIPTS.concat() + &SCRIPTS.concat();
    // Placeholders are searched only in the template, never in text that was inserted for another one.
    let mut page = String::with_capacity(TEMPLATE.len() + STYLE.len() + script.len() + data.len());
    let mut rest = TEMPLATE;
    while let Some((before, behind)) = rest.split_once("{{") {
        let (mark, after) = behind.split_once("}}").expect("the template closes its marks");
        page.push_str(before);
        match mark {
            "title" => page.push_str(&content(title)),
            "style" => page.extend([THEME, STYLE]),
            "script" => page.push_str(&script),
            "data" => page.push_str(&data),
            other => unreachable!("the template has an unknown mark {other}"),
        }
        rest = after;
    }
    page.push_str(rest);
    page
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn nothing_in_the_data_or_the_title_can_end_an_element() {
        let evil = "</script><img src=x onerror=alert(1)>{{data}}";
        let page = page(evil, &json!({ "texts": [evil] }));
        assert!(!page.contains("<img"), "a payload became an element");
        assert_eq!(page.matches("</script>").count(), TEMPLATE.matches("</script>").count());
        assert!(page.contains("&lt;/script&gt;&lt;img src=x onerror=alert(1)&gt;{{data}}"));
    }

    #[test]
    fn the_page_makes_no_network_requests() {
        let page = page("t", &json!({}));
        for word in ["http://", "https://", "fetch(", "XMLHttpRequest", "import(", "url(", " src=", "@import"]
        {
            assert!(!page.contains(word), "{word}");
        }
    }
}
