//! A `Quantity` parses, adds, subtracts, compares and prints as apimachinery's does.

use informer_core::rng::Rng;
use informer_core::wire::Quantity;
use std::io::{Seek, Write};
use std::path::Path;
use std::process::Command;

/// Some of these are invalid.
const SUFFIXES: [&str; 24] = [
    "", "", "m", "m", "n", "u", "k", "M", "G", "T", "Ki", "Mi", "Mi", "Gi", "Ti", "e0", "e3", "E2", "e-3", "e-12",
    "e+4", "K", "mi", "e",
];

/// Its magnitude is below 10^18, beyond which apimachinery has no suffix.
fn generate(rng: &mut Rng) -> String {
    let sign = ["", "", "", "-", "+"][rng.below(5) as usize];
    let whole = [0, 1, 100, 512, 1000, 1024, rng.below(100_000)][rng.below(7) as usize];
    let fraction = ["", "", "", ".", ".0", ".5", ".125", ".001", ".0000000001", ".1.2"][rng.below(10) as usize];
    format!("{sign}{whole}{fraction}{}", SUFFIXES[rng.below(SUFFIXES.len() as u64) as usize])
}

fn describe(first: &str, second: &str) -> String {
    let (Ok(a), Ok(b)) = (first.parse::<Quantity>(), second.parse::<Quantity>()) else { return "invalid".into() };
    format!("{a} {} {} {}", a + b, a - b, a.cmp(&b) as i8)
}

#[test]
#[ignore = "needs Go"]
fn client_go_agrees_on_random_quantities() {
    let mut rng = Rng::new(test_support::seeds(1).next().unwrap());
    let pairs: Vec<_> = (0..50_000).map(|_| (generate(&mut rng), generate(&mut rng))).collect();
    let mut input = tempfile::tempfile().unwrap();
    input.write_all(pairs.iter().map(|(a, b)| format!("{a} {b}\n")).collect::<String>().as_bytes()).unwrap();
    input.rewind().unwrap();

    // It uses the apimachinery of the API server's module, whose packages are compiled already.
    let mut go = Command::new("go");
    go.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../peers/apiserver")).env("CGO_ENABLED", "0");
    go.args(["run", "-mod=readonly", "-trimpath", "../client-go/cmd/quantities/main.go"]);
    let output = go.stdin(input).output().expect("Go is not in PATH");
    let expected = String::from_utf8(output.stdout).unwrap();
    assert_eq!(expected.lines().count(), pairs.len(), "{}", String::from_utf8_lossy(&output.stderr));
    for ((a, b), expected) in pairs.iter().zip(expected.lines()) {
        assert_eq!(describe(a, b), expected, "{a} and {b}");
    }
}
