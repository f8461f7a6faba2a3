//! Reduces two long strings to the parts that differ.

use similar::{Algorithm, ChangeTag, DiffOp, DiffTag, capture_diff_slices_deadline};
use std::hash::Hash;
use std::time::{Duration, Instant};

/// The most characters that are printed of one value or line.
const MAX_CHARS: usize = 400;

/// How many equal characters stay on each side of a difference.
const CONTEXT: usize = 60;

/// After this time, a diff settles for a longer result than the shortest.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

/// A removed or added line.
pub(super) struct Line {
    pub(super) tag: ChangeTag,
    /// Counted from 1, in the text that has the line.
    pub(super) number: usize,
    pub(super) text: String,
}

/// The ranges in which two sequences differ.
pub(super) fn differences<T: Eq + Hash>(old: &[T], new: &[T]) -> Vec<DiffOp> {
    let mut ranges = capture_diff_slices_deadline(Algorithm::Myers, old, new, Some(Instant::now() + DIFF_TIMEOUT));
    ranges.retain(|range| range.tag() != DiffTag::Equal);
    ranges
}

pub(super) fn changed_lines(old: &str, new: &str) -> Vec<Line> {
    // A final newline gives an empty last line, so that its addition or removal shows.
    let [old, new] = [old, new].map(|text| Vec::from_iter(text.split('\n')));
    let mut lines = Vec::new();
    for range in differences(&old, &new) {
        let removed = &old[range.old_range()];
        let added = &new[range.new_range()];
        for (tag, start, own, others) in [
            (ChangeTag::Delete, range.old_range().start, removed, added),
            (ChangeTag::Insert, range.new_range().start, added, removed),
        ] {
            for (offset, line) in own.iter().enumerate() {
                let [text, _] = excerpts(line, others.get(offset).unwrap_or(&""));
                lines.push(Line { tag, number: start + offset + 1, text });
            }
        }
    }
    // An empty text has no line.
    lines.retain(|line| if line.tag == ChangeTag::Delete { old != [""] } else { new != [""] });
    lines
}

/// Both strings, without most of their common start and end.
pub(super) fn excerpts(old: &str, new: &str) -> [String; 2] {
    let [old, new] = [old, new].map(|text| Vec::from_iter(text.chars()));
    let prefix = old.iter().zip(&new).take_while(|(a, b)| a == b).count();
    let suffix = old[prefix..].iter().rev().zip(new[prefix..].iter().rev()).take_while(|(a, b)| a == b).count();
    let [head, tail] = [prefix, suffix].map(|common| common.saturating_sub(CONTEXT));
    let [before, after] = [head, tail].map(|cut| if cut > 0 { "…" } else { "" });
    [old, new].map(|text| shorten(&format!("{before}{}{after}", String::from_iter(&text[head..text.len() - tail]))))
}

pub(super) fn shorten(text: &str) -> String {
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}… ({} more bytes)", &text[..end], text.len() - end),
        None => text.to_owned(),
    }
}
