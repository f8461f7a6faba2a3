//! Kubeconfig files. No input causes a panic, and no error contains a secret.
//!
//! If the first byte is odd, the rest is the file. If it is even, a kubeconfig is generated, and the rest selects which
//! fields are missing, duplicated or of the wrong type, and where the file is truncated. Its secrets contain a marker
//! that must not appear in any error.

use crate::bytes::Bytes;
use informer_runtime::client::config::Config;
use std::error::Error;
use std::fmt::Write as _;

/// The marker in every secret field, in plain text or in base64.
const SECRET: &str = "xyzzy-plugh";

/// `SECRET` in base64, without the last group, which depends on what follows.
const SECRET_BASE64: &str = "eHl6enktcGx1";

/// Checks one fuzz input.
///
/// # Panics
///
/// If a check fails.
pub fn run(data: &[u8]) {
    let mut data = Bytes::new(data);
    if data.byte() % 2 == 1 {
        let _ = read(data.rest());
        return;
    }
    let text = make(&mut data);
    for shown in read(text.as_bytes()) {
        assert!(!shown.contains(SECRET) && !shown.contains(SECRET_BASE64), "{shown}\nfor\n{text}");
    }
}

/// Loads a file, and returns every string that a user could see.
fn read(bytes: &[u8]) -> Vec<String> {
    let file = tempfile::NamedTempFile::new().expect("create the file");
    std::fs::write(&file, bytes).expect("write the file");
    // Fuzz input must never run a program or contact an issuer.
    let loaded = Config::from_kubeconfig(&file, None).and_then(Config::forbid_plugins);
    let mut shown = Vec::new();
    let mut show = |error: &dyn Error| {
        shown.push(format!("{error} {error:?}"));
        let mut source = error.source();
        while let Some(error) = source {
            shown.push(format!("{error} {error:?}"));
            source = error.source();
        }
    };
    match loaded {
        Err(error) => show(&error),
        Ok(config) => {
            let mut errors = vec![config.check().err(), config.authorization(false).err()];
            // Without its own CA, the config would load the system's, which is a hundred times slower and not under
            // test.
            if bytes.windows(26).any(|window| window == b"certificate-authority-data") {
                errors.push(config.tls_config().err());
            }
            errors.iter().flatten().for_each(|error| show(error));
            shown.push(format!("{config:?}"));
        }
    }
    shown
}

/// Generates a kubeconfig in which each field is valid, missing, duplicated or of the wrong type.
fn make(data: &mut Bytes<'_>) -> String {
    let mut text = String::new();
    let secret = format!("\"{SECRET}\"");
    let key = format!("\"{SECRET_BASE64}Z2g=\"");
    let exec = format!("{{\"command\": \"aws\", \"env\": [{{\"name\": \"A\", \"value\": {secret}}}]}}");
    let provider = format!("{{\"name\": \"oidc\", \"config\": {{\"id-token\": {secret}}}}}");
    field(&mut text, data, "", "apiVersion", "\"v1\"");
    field(&mut text, data, "", "current-context", "\"c\"");
    text.push_str("contexts:\n- name: \"c\"\n  context:\n");
    field(&mut text, data, "    ", "cluster", "\"k\"");
    field(&mut text, data, "    ", "user", "\"u\"");
    field(&mut text, data, "    ", "namespace", "\"web\"");
    text.push_str("clusters:\n- name: \"k\"\n  cluster:\n");
    let address = ["\"https://127.0.0.1:6443\"", "\"http://127.0.0.1\"", "\"127.0.0.1\"", "\"https://[::1]/a\""];
    let address = address[data.below(address.len())];
    field(&mut text, data, "    ", "server", address);
    optional(&mut text, data, "    ", "proxy-url", &format!("\"http://u:{SECRET}@p\""));
    optional(&mut text, data, "    ", "tls-server-name", "\"a.example\"");
    optional(&mut text, data, "    ", "insecure-skip-tls-verify", "true");
    optional(&mut text, data, "    ", "certificate-authority-data", "\"bm8=\"");
    text.push_str("users:\n- name: \"u\"\n  user:\n");
    optional(&mut text, data, "    ", "token", &secret);
    optional(&mut text, data, "    ", "password", &secret);
    optional(&mut text, data, "    ", "username", "\"me\"");
    optional(&mut text, data, "    ", "client-key-data", &key);
    optional(&mut text, data, "    ", "client-certificate-data", "\"bm8=\"");
    optional(&mut text, data, "    ", "exec", &exec);
    optional(&mut text, data, "    ", "auth-provider", &provider);
    optional(&mut text, data, "    ", "as", "\"you\"");
    if data.below(4) == 3 {
        let mut cut = usize::from(data.short()) % (text.len() + 1);
        while !text.is_char_boundary(cut) {
            cut -= 1;
        }
        text.truncate(cut);
    }
    text
}

/// Writes a field that is usually left out.
fn optional(text: &mut String, data: &mut Bytes<'_>, indent: &str, name: &str, value: &str) {
    if data.below(2) == 1 {
        field(text, data, indent, name, value);
    }
}

/// Writes a field in the form that the next byte of `data` selects.
fn field(text: &mut String, data: &mut Bytes<'_>, indent: &str, name: &str, value: &str) {
    let _ = match data.byte() {
        0..160 => writeln!(text, "{indent}{name}: {value}"),
        160..168 => Ok(()),
        168..176 => writeln!(text, "{indent}{name}: {value}\n{indent}{name}: {value}"),
        176..184 => writeln!(text, "{indent}{name}: [{value}]"),
        184..192 => writeln!(text, "{indent}{name}: {{{value}: {value}}}"),
        192..200 => writeln!(text, "{indent}{name}: null"),
        200..208 => writeln!(text, "{indent}{name}: 7"),
        208..216 => writeln!(text, "{indent}{name}: !!int {value}"),
        216..224 => writeln!(text, "{indent}{name}: !!binary {value}"),
        224..232 => writeln!(text, "{indent}{name}: \"\\q\" {value}"),
        232..240 => writeln!(text, "{indent}{name}: |\n{indent}  {value}\n"),
        240..248 => writeln!(text, "{indent}{name}: &a {value}\n{indent}x: *a"),
        248..=255 => writeln!(text, "\t{name}: {value} {value}"),
    };
}
