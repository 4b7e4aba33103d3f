//! A campaign as one HTML file that needs no other, and no script except in its pictures.

mod chart;
mod curve;

use super::conclusion::Conclusion;
use super::{counters, effects, evidence, failure, summary};
use crate::base::identity::banner;
use crate::base::markup::content;
use crate::base::secrets;
use crate::base::text::{Paint, clipped, count, grouped, percent};
use crate::base::user_error::UserError;
use crate::investigation::pictures::CampaignPictures;
use crate::show::Drawing;
use crate::show::page::THEME;
use std::fmt::Write as _;

const STYLE: &str = include_str!("../../../assets/campaign.css");
/// Nothing is loaded from anywhere. The pictures inherit this, and have scripts.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'";
const PLAIN: Paint = Paint(false);
/// Maximum number of characters of a violation in the table of properties.
const FINDING_WIDTH: usize = 300;

/// Escapes text, and hides secrets. Whatever is not a literal of this module passes through here.
fn text(raw: &str) -> String {
    content(&secrets::mask(raw))
}

fn document(title: &str, body: &str) -> String {
    // The pictures choose their theme by a script, and this page by the reader's setting alone.
    let dark = THEME.replace("[data-theme=\"dark\"]", "");
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n<meta name=\"generator\" content=\"seedfast\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"{POLICY}\">\n<title>{}</title>\n\
         <style>\n{THEME}@media (prefers-color-scheme: dark) {{\n{dark}}}\n{STYLE}</style>\n</head>\n\
         <body>\n<main>\n{body}</main>\n</body>\n</html>\n",
        text(title)
    )
}

/// Returns the page of a running campaign. If that is killed, the page of an earlier one must not remain.
pub(crate) fn unfinished() -> String {
    let body = "<h1><span class=\"broken\">UNFINISHED</span></h1>\n\
                <p>The campaign still runs, or it was killed or stopped by an error; see its log.</p>\n";
    document("UNFINISHED", body)
}

/// Returns the page of a campaign that has ended, or of merged parts.
pub(crate) fn file(conclusion: &Conclusion, pictures: &CampaignPictures) -> String {
    let verdict = conclusion.last_line(PLAIN);
    let (word, claim) = verdict.split_once("  ").unwrap_or_default();
    let class = match word {
        "HELD" if conclusion.warnings().is_empty() => "held",
        "HELD" | "DOUBTFUL" => "doubtful",
        _ => "broken",
    };
    let subject = match conclusion.findings.scenarios.as_slice() {
        [(one, _)] => (*one).to_owned(),
        several => count(several.len() as u64, "scenario"),
    };
    let mut body = format!("<h1><span class=\"{class}\">{}</span> {}</h1>\n", text(word), text(&subject));
    body += &paragraph("claim", claim.trim_end());
    body += &paragraph("soft", &summary::extent(conclusion));
    body.extend(
        super::regressions::counts(&conclusion.regressions)
            .map(|counts| paragraph("soft", &format!("Regressions: {counts}"))),
    );
    if let Some(coverage) = &conclusion.coverage {
        body += &paragraph("soft", &format!("Covered {}: {}", coverage.claim(), coverage.scope()));
    }
    body.extend(conclusion.missing.names.iter().map(|what| paragraph("broken", &format!("Missing: {what}"))));
    let sample = pictures.sample.as_ref().map(run).unwrap_or_default();
    let sections = [
        ("kinds", "Kinds of failure", kinds(conclusion)),
        ("properties", "Properties", properties(conclusion)),
        ("warnings", "Warnings", warnings(conclusion)),
        ("failures", "Failures", failures(conclusion, pictures)),
        ("review", "To review", preformatted(&super::review::text(conclusion, true, PLAIN))),
        ("requests", "Tests and requests", preformatted(&super::requests::details(conclusion, PLAIN))),
        ("sample", "One of the runs", sample),
        ("behaviours", "Behaviours", conclusion.behaviours.as_ref().map(curve::figure).unwrap_or_default()),
        ("unreached", "Never reached", unreached(conclusion)),
        ("faults", "Injected faults", faults(conclusion)),
        ("activity", "What ran", activity(conclusion)),
    ];
    let sections = sections.iter().filter(|(.., contents)| !contents.is_empty());
    let links =
        String::from_iter(sections.clone().map(|(id, title, _)| format!("<a href=\"#{id}\">{title}</a> ")));
    let _ = writeln!(body, "<nav>{links}</nav>");
    for (id, title, contents) in sections {
        let _ = writeln!(body, "<section id=\"{id}\">\n<h2>{title}</h2>\n{contents}</section>");
    }
    document(&format!("{word} {subject}"), &(body + &paragraph("soft", &banner())))
}

fn paragraph(class: &str, raw: &str) -> String {
    format!("<p class=\"{class}\">{}</p>\n", text(raw))
}

fn preformatted(raw: &str) -> String {
    if raw.is_empty() {
        String::new()
    } else {
        format!("<pre tabindex=\"0\">{}</pre>\n", text(raw.trim_end()))
    }
}

/// Returns a table of cells that are escaped already; nothing if it has no row.
fn table(columns: &[&str], rows: &[Vec<String>]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let rows = String::from_iter(
        rows.iter().map(|cells| format!("<tr><td>{}</td></tr>\n", cells.join("</td><td>"))),
    );
    format!("<table>\n<tr><th>{}</th></tr>\n{rows}</table>\n", columns.join("</th><th>"))
}

/// Names a subject, and its scenario if there are several.
fn subject(conclusion: &Conclusion, name: &str, scenario: &str) -> String {
    match conclusion.findings.scenarios.len() {
        1 => text(name),
        _ => format!("{} <span class=\"soft\">{}</span>", text(name), text(scenario)),
    }
}

fn quoted(line: Option<&str>) -> String {
    line.map(|line| format!("<br><code>{}</code>", text(line))).unwrap_or_default()
}

/// Whether the subject of a warning is a property, also in one of its programs. The empty name stands for all.
fn is_about(subject: &str, property: &str) -> bool {
    property.is_empty()
        || subject.strip_prefix(property).is_some_and(|rest| rest.is_empty() || rest.starts_with(", in "))
}

fn kinds(conclusion: &Conclusion) -> String {
    let rows = Vec::from_iter(super::kinds::rows(conclusion).iter().zip(1..).map(|(row, number)| {
        let status = text(&format!("{}, {}", row.status, row.runs)) + &quoted(row.reason);
        let mut kind = subject(conclusion, &row.kind, row.scenario);
        // The new kinds come first, and only they have sections.
        if number <= conclusion.findings.new_kinds().count() {
            kind = format!("<a href=\"#failure-{number}\">{kind}</a>");
        }
        vec![kind, status, text(&row.bundle)]
    }));
    table(&["kind", "status", "bundle"], &rows)
}

fn properties(conclusion: &Conclusion) -> String {
    let findings = &conclusion.findings;
    let warnings = conclusion.warnings();
    let mut rows = Vec::new();
    for (((scenario, _), signature), number) in findings.new_kinds().zip(1..) {
        let seeds = count(signature.seeds, conclusion.noun());
        let result = format!("<a class=\"broken\" href=\"#failure-{number}\">broken in {seeds}</a>");
        rows.push(vec![
            subject(conclusion, signature.shown().invariant.as_str(), scenario),
            result,
            text(&clipped(&signature.shown().what, FINDING_WIDTH)),
        ]);
    }
    for (scenario, tally) in findings.scenarios.iter().filter(|(_, tally)| tally.seeds > 0) {
        let result = |name: &str| match tally.failures {
            // A failure ends its run, so the other judges may not have had their say.
            1.. => "<span class=\"soft\">not broken so far</span>",
            0 if warnings
                .iter()
                .any(|one| one.scenario == *scenario && is_about(one.warning.subject, name)) =>
            {
                "<a class=\"doubtful\" href=\"#warnings\">doubtful</a>"
            }
            0 => "<span class=\"held\">held</span>",
        };
        let is_broken = |name: &str| {
            findings
                .signatures
                .values()
                .any(|one| one.quickest.scenario == *scenario && one.quickest.invariant.judge() == Some(name))
        };
        let before = rows.len();
        for (name, examined) in evidence::counted(&tally.evidence)
            .filter(|(name, examined)| evidence::is_property(examined) && !is_broken(name))
        {
            let shown = text(&evidence::counts(examined)) + &quoted(examined.example().map(|(_, line)| line));
            rows.push(vec![subject(conclusion, name, scenario), result(name).to_owned(), shown]);
        }
        if rows.len() == before && tally.failures == 0 {
            let extent =
                format!("{}, {}", count(tally.seeds, conclusion.noun()), count(tally.events, "event"));
            rows.push(vec![text(&format!("the invariants of {scenario}")), result("").to_owned(), extent]);
        }
    }
    table(&["property", "result", "evidence"], &rows)
}

fn warnings(conclusion: &Conclusion) -> String {
    let rows = Vec::from_iter(conclusion.warnings().iter().map(|one| {
        let doubt = one.warning.doubt;
        let what =
            text(&format!("{} ({})", doubt.what, one.warning.kind)) + &quoted(doubt.example.as_deref());
        let remedy = text(&doubt.remedy) + &quoted(one.allow_line().as_deref());
        vec![subject(conclusion, one.warning.subject, one.scenario), what, remedy]
    }));
    table(&["subject", "what is doubtful", "remedy"], &rows)
}

fn failures(conclusion: &Conclusion, pictures: &CampaignPictures) -> String {
    let mut html = preformatted(&super::irregular_seeds(conclusion, PLAIN));
    for (((scenario, kind), signature), number) in conclusion.findings.new_kinds().zip(1..) {
        let _ = writeln!(html, "<h3 id=\"failure-{number}\">{}</h3>", subject(conclusion, kind, scenario));
        html += &preformatted(&failure::report(conclusion, signature, PLAIN));
        html.extend(pictures.failures.get(&signature.shown().bundle.key()).map(run));
    }
    html
}

/// Returns the chart and the picture of a run.
fn run(drawing: &Result<Drawing, UserError>) -> String {
    match drawing {
        Err(problem) => paragraph("soft", &format!("There is no picture: {problem}")),
        Ok(drawing) => format!(
            "{}<details{}><summary>Every message and step of this run ({title})</summary>\n\
             <iframe title=\"{title}\" sandbox=\"allow-scripts\" srcdoc=\"{}\"></iframe></details>\n",
            chart::figure(drawing),
            if drawing.outcome.broken.is_some() { " open" } else { "" },
            content(&drawing.page(None)),
            title = text(&drawing.title()),
        ),
    }
}

fn unreached(conclusion: &Conclusion) -> String {
    let rows = Vec::from_iter(
        conclusion.unreached().iter().map(|probe| vec![text(probe.name), text(probe.meaning)]),
    );
    let mut html = table(&["probe or assertion", "meaning"], &rows);
    let scenarios = conclusion.findings.scenarios.iter();
    let idle = Vec::from_iter(scenarios.filter(|(_, tally)| tally.seeds == 0).map(|(name, _)| *name));
    if !idle.is_empty() {
        html += &paragraph("", &format!("Scenarios without a finished run: {}.", idle.join(", ")));
    }
    html
}

fn faults(conclusion: &Conclusion) -> String {
    let total = &conclusion.findings.total;
    let (struck, absent): (Vec<_>, Vec<_>) =
        effects::by_frequency(total).into_iter().partition(|(_, found)| found.seeds > 0);
    let rows = Vec::from_iter(struck.into_iter().map(|(name, found)| {
        let bar = format!("<progress max=\"{}\" value=\"{}\"></progress>", total.seeds, found.seeds);
        vec![name.to_owned(), grouped(found.seeds), format!("{bar} {}", percent(found.seeds, total.seeds))]
    }));
    let mut html = table(&["fault", &format!("{}s", conclusion.noun()), "share"], &rows);
    if !absent.is_empty() {
        let names = Vec::from_iter(absent.iter().map(|(name, _)| *name)).join(", ");
        let _ = writeln!(html, "<details><summary>Turned off, or without effect</summary>{names}</details>");
    }
    html
}

fn activity(conclusion: &Conclusion) -> String {
    let mut rows = Vec::new();
    for (scenario, tally) in &conclusion.findings.scenarios {
        for (name, examined) in
            evidence::counted(&tally.evidence).filter(|(_, examined)| !evidence::is_property(examined))
        {
            rows.push(vec![subject(conclusion, name, scenario), text(&evidence::counts(examined))]);
        }
    }
    let counters = preformatted(&counters::text(conclusion, PLAIN));
    format!(
        "{}<details><summary>All counters</summary>\n{counters}</details>\n",
        table(&["subject", "evidence"], &rows)
    )
}
