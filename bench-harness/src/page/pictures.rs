//! Charts of the page as files of their own: SVG that carries its style, for a README.

use super::png::standalone;
use super::{PRODUCE, by_rate, curve_chart, headline};
use crate::compare::{Judged, Report, picture};
use crate::output::Named;

/// Those of each durability, and the headline's.
pub(crate) fn report_pictures(report: &Report) -> Vec<Named> {
    let levels = report.levels.chunk_by(|one, other| one.durability == other.durability);
    let draw = |levels: &[Judged]| {
        let figure = match levels {
            [level] => {
                let title = format!("Produce latency, durability {}", level.durability_text());
                curve_chart(&title, level, PRODUCE)
            }
            _ => by_rate::figure(report, levels),
        };
        let svg = standalone(&figure)?;
        Some((format!("{}.svg", picture(&levels[0].durability)), svg.into_bytes()))
    };
    let draw_headline = |(name, figure): (&str, String)| {
        Some((format!("defaults-{name}.svg"), standalone(&figure)?.into_bytes()))
    };
    let headline = headline::figures(&report.defaults).into_iter().filter_map(draw_headline);
    let picture = headline::picture(report).and_then(|figure| standalone(&figure));
    let pictures = picture.map(|svg| ("latency.svg".into(), svg.into_bytes()));
    levels.filter_map(draw).chain(headline).chain(pictures).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_stands_alone() {
        let figure = "<figure>\n<svg viewBox=\"0 0 900 9\"><text>a</text></svg>\n</figure>\n";
        let svg = standalone(figure).expect("a picture");
        assert!(svg.starts_with("<svg xmlns=") && svg.contains("<text>a</text>"), "{svg}");
        assert!(svg.contains("fill=\"#ffffff\"") && !svg.contains("var("), "{svg}");
        assert_eq!(standalone("<figure><figcaption>nothing</figcaption></figure>"), None);
    }
}
