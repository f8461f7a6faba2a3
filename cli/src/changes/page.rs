//! Lays out coloured text in 80 columns.

use anstyle::Style;
use informer_core::Escaped;
use std::fmt::Display;
use unicode_width::UnicodeWidthChar;

const COLUMNS: usize = 80;

/// How much further the continuation of a line is indented.
const HANGING_INDENT: usize = 4;

/// Text of one style, with its control characters escaped.
pub(super) struct Span {
    style: Style,
    text: String,
}

impl Span {
    pub(super) fn new(style: Style, text: impl Display) -> Self {
        Span { style, text: Escaped(text).to_string() }
    }
}

/// The lines of one event.
pub(super) struct Page {
    has_colour: bool,
    text: String,
    column: usize,
}

impl Page {
    pub(super) fn new(has_colour: bool) -> Self {
        Page { has_colour, text: String::new(), column: 0 }
    }

    /// Adds spans with spaces between them. One that does not fit starts a new row, and is split only if it fills that too.
    pub(super) fn line(&mut self, indent: usize, spans: &[Span]) {
        for (index, Span { style, text }) in spans.iter().enumerate() {
            if index == 0 {
                self.start_row(indent);
            } else if self.column + 1 + width(text) > COLUMNS {
                self.start_row(indent + HANGING_INDENT);
            } else {
                self.push(Style::new(), " ");
            }
            let mut rest = text.as_str();
            while let Some(end) = self.overflow(rest) {
                self.push(*style, &rest[..end]);
                self.start_row(indent + HANGING_INDENT);
                rest = &rest[end..];
            }
            self.push(*style, rest);
        }
    }

    pub(super) fn finish(self) -> String {
        self.text
    }

    /// Where to split a text that does not fit the row: after punctuation in its second half, or else at its end.
    fn overflow(&self, text: &str) -> Option<usize> {
        let mut column = self.column;
        let mut boundary = None;
        for (at, character) in text.char_indices() {
            column += character.width().unwrap_or(0);
            if column > COLUMNS {
                return boundary.or(Some(at));
            }
            if column > COLUMNS / 2 && matches!(character, ' ' | ',' | '.') {
                boundary = Some(at + 1);
            }
        }
        None
    }

    fn start_row(&mut self, indent: usize) {
        if !self.text.is_empty() {
            self.text.push('\n');
        }
        self.text += &" ".repeat(indent);
        self.column = indent;
    }

    fn push(&mut self, style: Style, text: &str) {
        let style = if self.has_colour { style } else { Style::new() };
        self.text += &format!("{style}{text}{style:#}");
        self.column += width(text);
    }
}

fn width(text: &str) -> usize {
    text.chars().filter_map(UnicodeWidthChar::width).sum()
}
