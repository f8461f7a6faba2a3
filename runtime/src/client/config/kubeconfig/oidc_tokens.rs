//! Reloads and saves the tokens of the `oidc` auth provider.
//!
//! Many issuers invalidate a refresh token when it is used, so refreshing without saving would log kubectl out.
//! Only the two values are replaced; comments and layout stay.

use super::lock::WriteLock;
use super::parse::{decode, parse};
use crate::client::config::auth::{Oidc, OidcTokens};
use crate::client::config::file;
use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::Path;

/// The tokens that the file holds now.
pub(crate) fn load(oidc: &Oidc) -> Option<OidcTokens> {
    tokens(&read(&oidc.file).ok()?, oidc)
}

/// Writes `new` over the tokens in the file, and returns what the file then holds.
pub(crate) fn save(oidc: &Oidc, new: &OidcTokens) -> io::Result<OidcTokens> {
    if fs::metadata(&oidc.file)?.permissions().readonly() {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    let _lock = WriteLock::acquire(&oidc.file)?;
    let mut text = read(&oidc.file)?;
    let old = tokens(&text, oidc).ok_or_else(|| io::Error::other("the user has changed"))?;
    let mut expected = OidcTokens { id: old.id.as_ref().and(new.id.clone()), refresh: new.refresh.clone() };
    for (key, old, new) in [("id-token", old.id, &new.id), ("refresh-token", old.refresh, &new.refresh)] {
        if let (Some(old), Some(new)) = (old, new) {
            text = replace(&text, key, old.expose(), new.expose());
        }
    }
    // Also keeps an issuer from injecting YAML: such a token does not read back as itself.
    if tokens(&text, oidc).as_ref() != Some(&expected) {
        return Err(io::Error::other("the tokens cannot be replaced in place"));
    }
    if let (None, Some(id)) = (&expected.id, &new.id) {
        let complete = insertions(&text, id.expose()).find(|edited| tokens(edited, oidc).as_ref() == Some(new));
        if let Some(complete) = complete {
            text = complete;
            expected = new.clone();
        }
    }
    overwrite(&oidc.file, text.into_bytes())?;
    Ok(expected)
}

/// Writes in place, as kubectl does, so that hard links and bind mounts see the change. The file is padded with line
/// breaks and not truncated first, so it is valid after each step, even if the disk is full.
fn overwrite(path: &Path, mut content: Vec<u8>) -> io::Result<()> {
    let mut file = File::options().write(true).open(path)?;
    let old = file.seek(SeekFrom::End(0))? as usize;
    let new = content.len();
    file.write_all(&vec![b'\n'; new.saturating_sub(old)])?;
    content.resize(old.max(new), b'\n');
    file.rewind()?;
    file.write_all(&content)?;
    file.set_len(new as u64)?;
    file.sync_all()
}

/// Each way to add an `id-token`: in place of an empty one, or before a `refresh-token` in block or flow style. The
/// parser reports no positions, so the caller takes the first that reads back right.
fn insertions<'a>(text: &'a str, id: &str) -> impl Iterator<Item = String> + use<'a> {
    let value = serde_json::Value::from(id);
    let mut edits = Vec::new();
    for (at, key) in text.match_indices("id-token") {
        let Some(rest) = text[at + key.len()..].trim_start_matches(['"', '\'', ' ']).strip_prefix(':') else {
            continue;
        };
        let after = ["\"\"", "''", "null", "~"].iter().find_map(|empty| rest.trim_start().strip_prefix(empty));
        edits.push((text.len() - rest.len(), text.len() - after.unwrap_or(rest).len(), format!(" {value}")));
    }
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    for (at, _) in text.match_indices("refresh-token") {
        let before = text[..at].trim_end_matches(['"', '\'']);
        let at = before.len();
        let indent = &before[before.trim_end_matches(' ').len()..];
        edits.push((at, at, format!("\"id-token\": {value}, ")));
        edits.push((at, at, format!("id-token: {value}{newline}{indent}")));
    }
    edits.into_iter().map(|(start, end, new)| [&text[..start], &new, &text[end..]].concat())
}

/// Replaces `old` wherever it is the whole value of `key`.
fn replace(text: &str, key: &str, old: &str, new: &str) -> String {
    let mut result = text.to_owned();
    for (at, _) in text.rmatch_indices(old) {
        let before = text[..at].trim_end_matches(|c: char| c.is_whitespace() || "\"':>|-".contains(c));
        let next = text[at + old.len()..].chars().next();
        if before.ends_with(key) && next.is_none_or(|c| c.is_whitespace() || "\"',}".contains(c)) {
            result.replace_range(at..at + old.len(), new);
        }
    }
    result
}

fn read(path: &Path) -> io::Result<String> {
    file::read(path, file::MAX_KUBECONFIG).and_then(decode).map_err(io::Error::other)
}

fn tokens(text: &str, oidc: &Oidc) -> Option<OidcTokens> {
    let entry = parse(text).ok()?.users?.into_iter().flatten().find(|entry| entry.name.as_ref() == Some(&oidc.user))?;
    let provider = entry.user?.auth_provider?;
    let same = provider.get("idp-issuer-url")? == oidc.issuer && provider.get("client-id")? == oidc.client_id;
    same.then(|| provider.tokens())
}
