//! Reads YAML and JSON documents as kubectl does.
//!
//! serde-saphyr's deserializer follows YAML 1.2 for numbers, and hides whether a scalar was quoted, so this builds the
//! values from its parser's events. Errors never quote the input, which may be a Secret.

mod scalar;
#[cfg(test)]
mod tests;

use serde_json::{Map, Value};
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, StrInput};
use std::collections::BTreeMap;

/// The limit of the simulator and of `serde_json`.
const MAX_DEPTH: usize = 128;

/// The memory that the copies made for anchors and aliases may take.
const MAX_COPIED_BYTES: usize = 64 << 20;

const INCOMPLETE: &str = "the document is incomplete";

pub(crate) fn documents(text: &str) -> Result<Vec<Value>, String> {
    let text = text.trim_start_matches('\u{feff}');
    if text.trim_start().starts_with('{')
        && let Ok(mut documents) = serde_json::Deserializer::from_str(text).into_iter().collect::<Result<Vec<_>, _>>()
    {
        documents.iter_mut().for_each(normalize_numbers);
        return Ok(documents);
    }
    let mut reader = Reader { parser: Parser::new_from_str(text), line: 1, anchors: BTreeMap::new(), copied: 0 };
    let mut documents = Vec::new();
    while let Some(event) = reader.next()? {
        documents.push(reader.node(event, 0)?);
    }
    Ok(documents)
}

fn normalize_numbers(value: &mut Value) {
    match value {
        Value::Number(number) if number.is_f64() => *value = number.as_f64().map(scalar::number).unwrap_or_default(),
        Value::Array(items) => items.iter_mut().for_each(normalize_numbers),
        Value::Object(fields) => fields.values_mut().for_each(normalize_numbers),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    line: usize,
    anchors: BTreeMap<usize, Value>,
    copied: usize,
}

impl<'a> Reader<'a> {
    /// The start of the next node, or `None` at the end of a collection or of the input.
    fn next(&mut self) -> Result<Option<Event<'a>>, String> {
        for event in self.parser.by_ref() {
            let (event, span) = event.map_err(|error| error.to_string())?;
            self.line = span.start.line();
            if event.is_node() {
                return Ok(Some(event));
            }
            // The other events are document boundaries and comments.
            if matches!(event, Event::SequenceEnd { .. } | Event::MappingEnd { .. }) {
                break;
            }
        }
        Ok(None)
    }

    fn error(&self, cause: impl std::fmt::Display) -> String {
        format!("{cause} at line {}", self.line)
    }

    fn node(&mut self, event: Event<'a>, depth: usize) -> Result<Value, String> {
        self.check_depth(depth)?;
        let value = if let Event::Scalar { value: text, style, tag, .. } = &event {
            scalar::read(text, *style, tag.as_deref()).and_then(|it| it.into_value()).map_err(|it| self.error(it))?
        } else if let Some(id) = event.alias_id() {
            let value = self.anchors.get(&id).cloned().ok_or_else(|| self.error("an anchor contains itself"))?;
            self.count_copy(&value, depth)?;
            value
        } else if matches!(event, Event::SequenceStart { .. }) {
            self.sequence(depth + 1)?
        } else if matches!(event, Event::MappingStart { .. }) {
            self.mapping(depth + 1)?
        } else {
            return Err(self.error(INCOMPLETE));
        };
        if let Some(id) = event.anchor_id() {
            self.count_copy(&value, depth)?;
            self.anchors.insert(id, value.clone());
        }
        Ok(value)
    }

    fn sequence(&mut self, depth: usize) -> Result<Value, String> {
        let mut items = Vec::new();
        while let Some(event) = self.next()? {
            items.push(self.node(event, depth)?);
        }
        Ok(items.into())
    }

    /// A later key replaces an earlier one. Unlike in the YAML specification, that holds for merged keys too.
    fn mapping(&mut self, depth: usize) -> Result<Value, String> {
        let mut fields = Map::new();
        while let Some(event) = self.next()? {
            let is_merge = match event.tag() {
                Some(tag) => tag.parts() == (scalar::STANDARD_TAGS, "merge"),
                None => matches!(event.scalar(), Some(("<<", ScalarStyle::Plain { .. }))),
            };
            let key = self.key(event, depth)?;
            let event = self.next()?.ok_or_else(|| self.error(INCOMPLETE))?;
            let value = self.node(event, depth)?;
            if !is_merge {
                fields.insert(key, value);
                continue;
            }
            for source in if let Value::Array(items) = value { items } else { vec![value] }.into_iter().rev() {
                let Value::Object(source) = source else { return Err(self.error("<< needs a map or a list of maps")) };
                fields.extend(source);
            }
        }
        Ok(fields.into())
    }

    fn key(&mut self, event: Event<'a>, depth: usize) -> Result<String, String> {
        if let Event::Scalar { value: text, style, tag, .. } = &event {
            let key = scalar::read(text, *style, tag.as_deref()).and_then(|it| it.into_key());
            if event.anchor_id().is_some() {
                self.node(event, depth)?;
            }
            return key.map_err(|cause| self.error(cause));
        }
        match self.node(event, depth)? {
            Value::String(text) => Ok(text),
            value @ (Value::Bool(_) | Value::Number(_)) => Ok(value.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => Err(self.error(scalar::INVALID_KEY)),
        }
    }

    fn check_depth(&self, depth: usize) -> Result<(), String> {
        if depth > MAX_DEPTH {
            Err(self.error(format_args!("more than {MAX_DEPTH} levels of nesting")))
        } else {
            Ok(())
        }
    }

    fn count_copy(&mut self, value: &Value, depth: usize) -> Result<(), String> {
        self.check_depth(depth)?;
        self.copied += size_of::<Value>() + value.as_str().map_or(0, str::len);
        if self.copied > MAX_COPIED_BYTES {
            return Err(self.error(format_args!("aliases expand to more than {} MiB", MAX_COPIED_BYTES >> 20)));
        }
        for (key, field) in value.as_object().into_iter().flatten() {
            self.copied += size_of::<String>() + key.len();
            self.count_copy(field, depth + 1)?;
        }
        value.as_array().into_iter().flatten().try_for_each(|item| self.count_copy(item, depth + 1))
    }
}
