//! Makes one random edit, both in a typed part and in its stored JSON.

use super::{Case, Part, Source, Tier};
use serde_json::{Value, json};

impl Case {
    pub(super) fn edit_part(&mut self, part: &mut Part, json: &mut Value, path: &str) {
        match self.rng.below(8) {
            0 | 1 if !part.items.is_empty() => {
                let at = self.index_below(part.items.len());
                self.may_be_refused |= has_hidden_data(&json["items"][at]);
                self.edit_part(&mut part.items[at], &mut json["items"][at], &format!("{path}.items[{at}]"));
            }
            2 | 3 if !part.named.is_empty() => {
                let at = self.index_below(part.named.len());
                self.edit_part(&mut part.named[at], &mut json["named"][at], &format!("{path}.named[{at}]"));
            }
            4 if part.by_key.contains_key("a") => {
                let entry = part.by_key.get_mut("a").unwrap();
                self.edit_part(entry, &mut json["byKey"]["a"], &format!("{path}.byKey.a"));
            }
            5 => self.rearrange(&mut part.items, json, "items", path),
            6 => self.rearrange(&mut part.named, json, "named", path),
            _ => {
                let member = self.edit_member(part, json);
                self.edits.push(format!("{path}.{member}"));
            }
        }
    }

    /// Returns the name of the member. No edit restores a stored value, because the client could not see that edit.
    fn edit_member(&mut self, part: &mut Part, json: &mut Value) -> &'static str {
        let number = self.fresh();
        let text = format!("text-{number}");
        let size = if json.get("oldSize").is_some() { "oldSize" } else { "size" };
        let is_first_edit = self.edits.is_empty();
        let (name, value) = match self.rng.below(16) {
            0 if is_first_edit && part.note.take().is_some() => ("note", Some(Value::Null)),
            1 => ("note", Some(json!(part.note.insert(text)))),
            2 if is_first_edit && std::mem::take(&mut part.replicas) != 0 => ("replicas", Some(json!(0))),
            3 if is_first_edit => {
                part.optional = !part.optional;
                ("optional", part.optional.then_some(json!(true)))
            }
            4 if part.tier != Tier::Plus => {
                part.tier = Tier::Plus;
                ("tier", Some(json!("Plus")))
            }
            5 if is_first_edit && part.size.take().is_some() => (size, None),
            6 => (size, Some(json!(part.size.insert(number)))),
            7 => {
                part.limits.cpu = number;
                json["limits"]["cpu"] = json!(number);
                return "limits.cpu";
            }
            8 => {
                part.limits.memory = number;
                json["limits"]["memory"] = json!(number);
                // The type requires it.
                json["limits"]["cpu"] = json!(part.limits.cpu);
                return "limits.memory";
            }
            9 if part.look.colour.take().is_some() => ("colour", None),
            10 if part.source.take().is_some() => ("source", None),
            11 if matches!(part.source, Some(Source::Git { .. })) => {
                part.source = Some(Source::Image { url: "u".into(), depth: 0 });
                json["source"]["type"] = json!("Image");
                json["source"]["depth"] = json!(0);
                return "source.type";
            }
            12 if part.tags.remove("a") => {
                json["tags"].as_array_mut().unwrap().retain(|tag| tag != "a");
                return "tags, removed";
            }
            13 if !part.tags.is_empty() => {
                // The set has it first.
                part.tags.insert(format!("0-{number}"));
                json["tags"].as_array_mut().unwrap().push(format!("0-{number}").into());
                return "tags, inserted";
            }
            14 if part.by_key.remove("b").is_some() => {
                json["byKey"].as_object_mut().unwrap().remove("b");
                return "byKey.b";
            }
            15 if part.name.is_some() => {
                self.may_be_refused |= has_hidden_data(json);
                ("name", Some(json!(part.name.insert(text))))
            }
            _ => {
                part.weight = number;
                ("weight", Some(json!(number)))
            }
        };
        match value {
            Some(value) => json[name] = value,
            None => _ = json.as_object_mut().unwrap().remove(name),
        }
        name
    }

    /// Inserts, removes or moves items of the list `name` of the part `json`.
    fn rearrange(&mut self, parts: &mut Vec<Part>, json: &mut Value, name: &str, path: &str) {
        let is_named = name == "named";
        let is_only_edit = self.edits.is_empty();
        let mut items = json[name].as_array().cloned().unwrap_or_default();
        let has_hidden_data = items.iter().any(has_hidden_data);
        let how = match self.rng.below(5) {
            0 if !parts.is_empty() => {
                let at = self.index_below(parts.len());
                parts.remove(at);
                items.remove(at);
                format!("remove {at}")
            }
            1 if parts.len() > 1 => {
                parts.rotate_left(1);
                items.rotate_left(1);
                self.may_be_refused |= has_hidden_data && !is_named;
                "rotate".into()
            }
            2 if is_only_edit && !parts.is_empty() => {
                parts.clear();
                items.clear();
                "clear".into()
            }
            _ => {
                let id = self.fresh();
                let name = is_named.then(|| format!("name-{id}"));
                let new: Part = serde_json::from_str(&json!({"id": id, "name": name}).to_string()).unwrap();
                let at = self.index_below(parts.len() + 1);
                items.insert(at, json!(new));
                parts.insert(at, new);
                format!("insert {at}")
            }
        };
        json[name] = items.into();
        self.has_rearranged = true;
        self.has_rearranged_hidden_data |= has_hidden_data;
        self.edits.push(format!("{path}.{name}: {how}"));
    }
}

fn has_hidden_data(json: &Value) -> bool {
    json.to_string().contains("hidden")
}
