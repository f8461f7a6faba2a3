//! `checks/peers/run COMMAND [OPTION...]`; the library describes the commands.
//!
//! Exit codes: 0 if every bound holds, 1 if one is missed, 2 for bad usage or a failed run, 3 if a peer cannot be
//! built.

use informer_peers::build::{Unbuilt, peers};
use informer_peers::{
    Report, cache, crowd, exporter, fleet, forms, handover, join, link, many, operator, overload, static_build, webhook,
};
use std::process::ExitCode;

const USAGE: &str =
    "usage: checks/peers/run real-large [--quick] [--objects N] [--shape large|unique|custom|secrets] [--only SIDE,...]
       checks/peers/run crowd|join|many [--quick]
       checks/peers/run cache|link|webhook
       checks/peers/run exporter|static [--rounds N]
       checks/peers/run operator [--apps N] [--rounds N] [--only ours,defaults,update,update-defaults,apply,floor]
                          [--ours FILE] [--secrets N] [--live FILE [--pods ready]] [--phases convergence]
       checks/peers/run overload [--cases queue,seats,hung,slow] [--only ours,controller-runtime] [--ours FILE]
       checks/peers/run fleet [--apps N] [--ours FILE]
       checks/peers/run handover [--pods N] [--rounds N]";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    run(&args).into()
}

/// Runs one measurement, and returns the exit code.
fn run(args: &[&str]) -> u8 {
    let quick = args.len() > 1;
    let measured = match args[..] {
        ["real-large", ..] => forms::Options::parse(&args[1..]).map_or_else(misused, run_forms),
        ["cache"] => cache::build().map(|built| cache::measure(&built)),
        ["link"] => link::build().map(|built| built.measure()),
        ["crowd"] | ["crowd", "--quick"] => crowd::build().map(|built| built.measure(quick)),
        ["join"] | ["join", "--quick"] => join::build().map(|built| built.measure(quick)),
        ["webhook"] => webhook::build().map(|built| built.measure()),
        ["exporter", ..] => exporter::rounds(&args[1..]).map_or_else(misused, run_exporter),
        ["static", ..] => exporter::rounds(&args[1..]).map_or_else(misused, run_static),
        ["many"] | ["many", "--quick"] => many::build().map(|built| built.measure(quick)),
        ["operator", ..] => operator::Options::parse(&args[1..]).map_or_else(misused, run_operator),
        ["overload", ..] => overload::Options::parse(&args[1..]).map_or_else(misused, run_overload),
        ["fleet", ..] => fleet::Options::parse(&args[1..]).map_or_else(misused, run_fleet),
        ["handover", ..] => handover::Options::parse(&args[1..]).map_or_else(misused, run_handover),
        _ => {
            eprintln!("{USAGE}");
            return 2;
        }
    };
    let measured = match measured {
        Ok(measured) => measured,
        Err(unbuilt) => {
            eprintln!("checks/peers/run: {unbuilt}");
            return 3;
        }
    };
    let file = peers().join("results").join(args[0]).with_extension("json");
    match measured.and_then(|report| report.write(&file).map(|()| report)) {
        Ok(report) => {
            println!("{}", report.markdown());
            if args[0] == "operator" {
                println!("{}", report.ranges());
            }
            println!("Also in {}.", file.display());
            u8::from(!report.holds())
        }
        Err(error) => {
            eprintln!("checks/peers/run: {error}");
            2
        }
    }
}

fn misused(error: String) -> Result<Result<Report, String>, Unbuilt> {
    Ok(Err(format!("{error}\n{USAGE}")))
}

fn run_forms(options: forms::Options) -> Result<Result<Report, String>, Unbuilt> {
    Ok(forms::build(&options)?.measure(&options))
}

fn run_operator(options: operator::Options) -> Result<Result<Report, String>, Unbuilt> {
    Ok(operator::measure(&operator::build(&options)?, &options))
}

fn run_overload(options: overload::Options) -> Result<Result<Report, String>, Unbuilt> {
    Ok(overload::measure(&overload::build(&options)?, &options))
}

fn run_exporter(rounds: usize) -> Result<Result<Report, String>, Unbuilt> {
    Ok(exporter::build()?.measure(rounds))
}

fn run_static(rounds: usize) -> Result<Result<Report, String>, Unbuilt> {
    Ok(static_build::build()?.measure(rounds))
}

fn run_fleet(options: fleet::Options) -> Result<Result<Report, String>, Unbuilt> {
    Ok(fleet::measure(&fleet::build(&options)?, &options))
}

fn run_handover(options: handover::Options) -> Result<Result<Report, String>, Unbuilt> {
    Ok(handover::measure(&handover::build()?, &options))
}
