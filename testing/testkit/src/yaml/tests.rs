use super::documents;
use serde_json::{Value, json};
use std::io::Write;
use std::process::{Command, Stdio};

/// YAML, and the JSON that kubectl makes of it.
const VALUES: [(&str, &str); 18] = [
    ("[0400, -0400, 0o400, 0O17, 00, -0, +1]", "[256, -256, 256, 15, 0, 0, 1]"),
    ("[0x1F, 0X1f, -0x1F, 0b101, -0b101, 0b-1]", "[31, 31, -31, 5, -5, -1]"),
    ("[1_000, 1__0, 0_8, 08, 019, 9223372036854775807]", "[1000, 10, 8, 8, 19, 9223372036854775807]"),
    ("[_1, 0x, 0xG, 0x+1, 1e, 1e999, ., ._5]", r#"["_1", "0x", "0xG", "0x+1", "1e", "1e999", ".", "._5"]"#),
    ("[1.2.3, inf, +inf, nan, .iNf, =, <<, 1Gi]", r#"["1.2.3", "inf", "+inf", "nan", ".iNf", "=", "<<", "1Gi"]"#),
    ("[1e3, 1E+3, 1.0, 1., -0.0, 123456789012345678.0]", "[1000, 1000, 1, 1, 0, 123456789012345680]"),
    ("[.5, -.5, +.5, .5_0, 1_0.5, 1.5e-7, 1e21]", "[0.5, -0.5, 0.5, 0.5, 10.5, 1.5e-7, 1e21]"),
    ("[1:30, 190:20:30.15, 2001-12-14]", r#"["1:30", "190:20:30.15", "2001-12-14"]"#),
    ("2001-12-14T21:59:43.10-05:00", r#""2001-12-14T21:59:43.10-05:00""#),
    ("[y, Y, yes, YES, on, On, True, yEs, tRUE]", r#"[true, true, true, true, true, true, true, "yEs", "tRUE"]"#),
    ("[n, N, no, NO, off, OFF, False]", "[false, false, false, false, false, false, false]"),
    ("[~, null, Null, NULL, nULL, {a: }]", r#"[null, null, null, null, "nULL", {"a": null}]"#),
    (r#"["0400", 'yes', !!str 1, !foo 12, ! 12, !!binary aGk=]"#, r#"["0400", "yes", "1", "12", "12", "hi"]"#),
    (r#"[!!int "12", !!float 1, !!bool "yes", !!null ""]"#, "[12, 1, true, null]"),
    (
        "{1: a, 0x10: b, yes: c, 1.50: d, 'no': e, 1e6: f, 1e-5: g, 3.14159265358979: h, .inf: i, 100000.0: j}",
        r#"{"1": "a", "16": "b", "true": "c", "1.5": "d", "no": "e", "1e+06": "f", "1e-05": "g", "3.1415927": "h",
            ".inf": "i", "100000": "j"}"#,
    ),
    (
        "[{a: 1, a: 2}, {<<: {a: 1, b: 1}, a: 2}, {a: 2, <<: {a: 1}}, {<<: [{a: 1}, {a: 2, b: 2}]}, {'<<': 1}]",
        r#"[{"a": 2}, {"a": 2, "b": 1}, {"a": 1}, {"a": 1, "b": 2}, {"<<": 1}]"#,
    ),
    ("[&a {&k b: 010}, *a, {<<: *a}, {*k : *k}]", r#"[{"b": 8}, {"b": 8}, {"b": 8}, {"b": "b"}]"#),
    ("|-\n  0400", r#""0400""#),
];

const INVALID: [(&str, &str); 8] = [
    (".inf", "no infinity"),
    (".NaN", "no infinity or NaN"),
    ("!!int secret", "type of its tag"),
    ("!!binary secret!", "base64"),
    ("{~: a}", "a key must be"),
    ("{[1]: a}", "a key must be"),
    ("{<<: 1}", "<< needs a map"),
    ("&a [*a]", "contains itself"),
];

#[test]
fn scalars_keys_and_merges_are_read_as_kubectl_reads_them() {
    for (yaml, json) in VALUES {
        let expected: Value = serde_json::from_str(json).unwrap();
        assert_eq!(documents(&format!("v: {yaml}\n")).unwrap(), [json!({"v": expected})], "{yaml}");
    }
    for (yaml, cause) in INVALID {
        let error = documents(&format!("a: 1\nv: {yaml}")).unwrap_err();
        assert!(error.contains(cause) && error.ends_with("line 2") && !error.contains("secret"), "{error}");
    }
}

#[test]
#[ignore = "needs kubectl"]
fn kubectl_agrees_with_the_expected_values() {
    let kubectl = |yaml: &str| {
        let mut command = Command::new(std::env::var_os("KUBECTL").unwrap_or("kubectl".into()));
        command.args("--kubeconfig /dev/null patch --local -f - --type merge -p {} -o json".split(' '));
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().expect("kubectl is not in PATH, and KUBECTL is not set");
        writeln!(child.stdin.take().unwrap(), "apiVersion: a.b/v1\nkind: A\nmetadata: {{name: a}}\nv: {yaml}").unwrap();
        serde_json::from_slice::<Value>(&child.wait_with_output().unwrap().stdout).ok().map(|mut it| it["v"].take())
    };
    VALUES.iter().for_each(|(yaml, json)| assert_eq!(kubectl(yaml), serde_json::from_str(json).ok(), "{yaml}"));
    INVALID.iter().for_each(|(yaml, _)| assert_eq!(kubectl(yaml), None, "{yaml}"));
}

#[test]
fn json_streams_comments_and_empty_documents_are_read() {
    let json = "\u{feff}{\n\t\"a\": \"\\ud83d\\ude00\"}{\"b\": [1.0]}";
    assert_eq!(documents(json).unwrap(), [json!({"a": "\u{1f600}"}), json!({"b": [1]})]);
    let yaml = "# one\n---\n---\r\na: 1 # two\r\n...\n---\n{\"b\": 2}";
    assert_eq!(documents(yaml).unwrap(), [Value::Null, json!({"a": 1}), json!({"b": 2})]);
}

#[test]
fn nesting_and_aliases_are_limited() {
    let nested = |depth: usize, inner: &str| format!("{}{inner}{}", "[".repeat(depth), "]".repeat(depth));
    assert!(documents(&nested(128, "1")).is_ok());
    for yaml in [nested(129, "1"), format!("- &a {}\n- {}", nested(100, "1"), nested(100, "*a"))] {
        assert!(documents(&yaml).unwrap_err().contains("more than 128 levels"));
    }
    let levels = (0..20).map(|level| format!("- &a{} [*a{level}, *a{level}, *a{level}]\n", level + 1));
    let bomb = format!("- &a0 {}\n{}", "x".repeat(1_000), levels.collect::<String>());
    assert!(documents(&bomb).unwrap_err().contains("aliases expand to more than 64 MiB"));
}
