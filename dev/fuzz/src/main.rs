//! The binary that `cargo xtask fuzz` builds: libFuzzer around the target that `RMQ_FUZZ_TARGET` names.
//!
//! **Invariant:** with `RMQ_FUZZ_SEEDS` set, it only writes a folder of seeds there for each target.
#![no_main]

use rmq_fuzz::Seeds::{Golden, Made, Texts};
use rmq_fuzz::{TARGETS, Target};
use rmq_protocol::fuzz as protocol;
use rmq_protocol::remoting::{Split, split_frame};
use std::path::Path;
use std::sync::LazyLock;
use std::{env, fs, io, process};

/// These are here, not in the library, so that the usual build compiles their crates without the feature `fuzz`.
#[rustfmt::skip]
const OF_OTHER_CRATES: &[Target] = &[
    Target::new("frames", protocol::fuzz_frames, Golden(&["frame."])),
    Target::new("json-headers", protocol::fuzz_json_header, Made(|| headers(&["frame.json"]))),
    Target::new("binary-headers", protocol::fuzz_binary_header, Made(|| headers(&["frame.rocketmq"]))),
    Target::new("records", protocol::fuzz_records, Golden(&["record."])),
    Target::new("batches", protocol::fuzz_batch, Golden(&["batch."])),
    Target::new("compressed-bodies", protocol::fuzz_compressed, Texts(COMPRESSED)),
    Target::new("message-properties", protocol::fuzz_message_properties, Golden(&["message_properties"])),
    Target::new("message-ids", protocol::fuzz_ids, Golden(&["offset_id."])),
    Target::new("traces", protocol::fuzz_trace, Texts(TRACES)),
    Target::new("json", protocol::fuzz_json, Golden(&["body."])),
    Target::new("bodies", protocol::fuzz_bodies, Golden(&["body."])),
    Target::new("registrations", protocol::fuzz_registration, Golden(&["body.Register"])),
    Target::new("java-properties", protocol::fuzz_properties, Golden(&["config_text"])),
    Target::new("credentials", rmq_auth::fuzz::fuzz_auth, Texts(CREDENTIALS)),
    Target::new("selectors", rmq_selector::fuzz::fuzz_selector, Texts(SELECTORS)),
];

/// What follows the magic bytes of zlib, and of a Zstandard frame. Each holds `abc`.
const COMPRESSED: &[&[u8]] = &[
    b"\x4b\x4c\x4a\x06\x00\x02\x4d\x01\x27",
    b"\x20\x03\x19\x00\x00abc",
];
const TRACES: &[&[u8]] = &[
    b"1700000000000\x01region\x01group\x01T\x01ID\x01tag\x01key\x01host:1\x0110\x013\x010\x01OFFSET\x01true\x02",
];
const CREDENTIALS: &[&[u8]] = &[
    br#"{"accessKey":"user","secretKey":"password"}"#,
    b"MQv2-HMAC-SHA1 Credential=user, SignedHeaders=x-mq-date-time, Signature=00112233445566778899AABBCCDDEEFF00112233",
    b"Topic:orders*",
];
const SELECTORS: &[&[u8]] = &[
    b"a BETWEEN 1 AND 3.5 AND b IN ('x', 'y')\x002\x00x",
    b"NOT (a IS NULL) OR b CONTAINS 'it''s' OR a >= -1e3\x00true",
];

/// The headers of the golden frames with these names.
fn headers(prefixes: &'static [&'static str]) -> Vec<Vec<u8>> {
    let mut headers = Vec::new();
    for bytes in Golden(prefixes).inputs() {
        if let Ok(Split::Frame { frame, .. }) = split_frame(&bytes, bytes.len()) {
            headers.push(frame.header.to_vec());
        }
    }
    headers
}

fn targets() -> impl Iterator<Item = &'static Target> {
    TARGETS.iter().chain(OF_OTHER_CRATES)
}

static CHOSEN: LazyLock<&Target> = LazyLock::new(|| {
    let name = env::var("RMQ_FUZZ_TARGET").unwrap_or_default();
    let found = targets().find(|target| target.name == name);
    found.expect("RMQ_FUZZ_TARGET names a target")
});

fn write_seeds(root: &Path) -> io::Result<()> {
    for target in targets() {
        let folder = root.join(target.name);
        fs::create_dir_all(&folder)?;
        for (number, seed) in target.seeds.inputs().iter().enumerate() {
            fs::write(folder.join(number.to_string()), seed)?;
        }
    }
    Ok(())
}

libfuzzer_sys::fuzz_target!(
    init: {
        if let Some(root) = env::var_os("RMQ_FUZZ_SEEDS") {
            write_seeds(Path::new(&root)).expect("the seeds are written");
            process::exit(0);
        }
    },
    |data: &[u8]| {
        (CHOSEN.run)(data);
    }
);
