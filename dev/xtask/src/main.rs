//! Project chores: `cargo xtask tidy` checks what the compiler does not, `cargo xtask test` runs
//! the tests, `cargo xtask generate` rewrites the generated files,
//! `cargo xtask fuzz` runs the fuzz targets, `cargo xtask version` changes the version,
//! `cargo xtask image` makes the container image, `cargo xtask release` publishes it with the charts,
//! `cargo xtask bench` runs the benchmarks, `cargo xtask site` builds the manual's site, and
//! `cargo xtask dist` makes the release archives.
//!
//! **Invariant:** a chore that finds something says what to do about it, and exits with 1. The last
//! line of `test` is `N passed, N failed`.
#![forbid(unsafe_code)]

mod archive;
mod bench;
mod charts;
mod dist;
mod fuzz;
mod generate;
mod image;
mod inventory;
// Not by way of its crate, which every chore would then have to wait for.
#[path = "../../../e2e/src/lanes.rs"]
mod lanes;
mod processor;
#[cfg(test)]
mod profiles;
#[path = "../../../crates/bench/src/ratio.rs"]
#[allow(dead_code, unreachable_pub, reason = "it is public in its own crate")]
mod ratio;
mod release;
#[path = "../../../e2e/benchmarks/src/results.rs"]
#[allow(dead_code, reason = "only the harness makes results")]
mod results;
mod site;
mod test;
mod tidy;
mod version;
mod workspace;

use std::process::ExitCode;

const USAGE: &str = "\
usage: cargo xtask tidy
       cargo xtask test [FILTER...] [--label LABEL] [--skip FILTER] [--depth DEPTH] [--seed N] [--list | --suites]
       cargo xtask test --slice NAME... [--seed N] [--list] | --slices [-o json]
       cargo xtask generate
       cargo xtask bench [--list] [WORDS] [--save] | --render | --help
       cargo xtask fuzz [--seconds N] [TARGET...]
       cargo xtask fuzz --replay TARGET FILE
       cargo xtask site [--serve]
       cargo xtask version X.Y.Z
       cargo xtask image [--quick] [--profile image-dev] [--arch amd64,arm64] [--program FILE,FILE] [--name NAME:TAG] [--out FILE]
       cargo xtask dist [--arch amd64,arm64] [--program FILE] [--registry HOST/PATH] [--out DIR]
       cargo xtask notices DIR
       cargo xtask release HOST/PATH [--key KEY] [--tag vVERSION] [--public] [--quick] [--profile image-dev] [--program AMD64,ARM64]

tidy   layers, sizes, headers, names, ignored tests, generated files, versions, links, features, machine paths
test   all Rust tests, a failover with real processes and, with a JDK and Maven, the official Java clients.
       It needs no root and installs nothing. A filter is a part of a test's name, after SUITE:: or CRATE:: if wanted.
       --depth   quick (what differs from main, or from --since REF), usual, ci, full or weekly
                 [usual; with a filter or a label, full]. As root on Debian, ci and deeper install what they need
                 full runs the slices that have not passed on these files, and records each pass in dev/passes
       --slice   runs that slice of the depth full; --slices prints each one's last pass, and what is still owed
       --seed    repeats all random choices
       --list    prints the chosen tests; --suites prints each suite's depth, labels and needs
       --production-image  gives the Kubernetes tests the optimised image instead of the dev build
generate rewrites every generated file: CRDs, charts, references, tables, the gRPC code and golden files
bench  measures the release build beside other systems. --save updates the results file, and the tables and
       charts of the manual; --render only generates those again
fuzz   runs each target, or the named ones, under libFuzzer for N seconds [60]; needs a C++ compiler
site   builds the manual as a static site [target/site], and with --serve shows it on loopback; needs Node.js 20.19.
       SITE_BASE names the path under which it will be hosted [/]
version sets the version in the Cargo files, the charts, the examples, the Dockerfile and the manual
image  one static program as an OCI archive [target/image/rocketmq.tar] that docker load,
       kind load image-archive and ctr images import take; no daemon is needed.
       --quick packs the unoptimised binary of cargo run instead, for trying on kind
dist   the static binary with its examples, docs and shell completions, as
       rocketmq-VERSION-TARGET.tar.gz with a checksum file and an SBOM [target/dist]
notices writes the license, the third-party notices and the SBOM that image and dist include
release pushes the image for both processors to that registry, and the charts once every image that
       they and the examples name can be pulled (with --public: by anybody); needs skopeo and helm.
       It writes target/publish/install.yaml. --key signs all of them with cosign and attaches the SBOM.
       --quick rehearses with the image of that option, in a registry on loopback";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let result = match words.as_slice() {
        // The harness has its own help.
        ["--help" | "-h"] | [_, "--help" | "-h"] if words[0] != "bench" => {
            workspace::say(USAGE);
            Ok(true)
        }
        ["tidy"] => tidy::run(),
        ["test", options @ ..] => test::run(options),
        ["generate"] => generate::run(),
        ["fuzz", options @ ..] => fuzz::run(options),
        ["bench", options @ ..] => bench::run(options),
        ["site"] => site::build(),
        ["site", "--serve"] => site::serve(),
        ["version", number] => version::set(number),
        ["image", options @ ..] => image::Options::parse(options).and_then(|o| image::run(&o)),
        ["dist", options @ ..] => dist::run(options),
        ["notices", folder] if !folder.starts_with('-') => inventory::write(folder.as_ref()),
        ["release", registry, options @ ..] if !registry.starts_with('-') => {
            release::run(registry, options)
        }
        _ => {
            eprintln!("{USAGE}");
            if !words.is_empty() {
                eprintln!("\nerror: `{}` fits none of these forms", words.join(" "));
            }
            return ExitCode::from(2);
        }
    };
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}
