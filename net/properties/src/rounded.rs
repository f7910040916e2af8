//! Sizes and times in one unit, for tables and sentences.

/// Writes a size in its largest binary unit, as in `1.5 KiB`.
pub fn size(bytes: impl Into<i128>) -> String {
    let bytes = bytes.into();
    let power = (bytes.max(1).ilog2() / 10).min(4) as usize;
    let (unit, decimals) = (["B", "KiB", "MiB", "GiB", "TiB"][power], power.min(1));
    format!("{:.decimals$} {unit}", bytes as f64 / (1u64 << (10 * power)) as f64)
}

/// Writes a time in its largest unit, as in `45s` or `3.5h`.
pub fn duration(ms: i64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1000, "s")];
    let Some((factor, unit)) = units.into_iter().find(|(factor, _)| ms >= *factor) else {
        return if ms == 0 { "0s".to_owned() } else { format!("{ms}ms") };
    };
    format!("{:.*}{unit}", usize::from(ms < 10 * factor), ms as f64 / factor as f64)
}

#[test]
fn a_duration_has_one_unit() {
    let texts = [0, 850, 45_000, 90_000, 12_600_000, 30 * 86_400_000].map(duration);
    assert_eq!(texts, ["0s", "850ms", "45s", "1.5min", "3.5h", "30d"]);
}
