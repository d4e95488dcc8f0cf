//! The target for manifests, as `rocketmq up` reads them and the operator validates them.
//!
//! **Invariant:** any bytes end in a cluster or in an error that can be printed.

use rmq_operator_api::{read_manifest, validate};

pub(crate) const MANIFESTS: &[&[u8]] = &[
    include_bytes!("../../../examples/quickstart.yaml"),
    include_bytes!("../../../examples/ha.yaml"),
    include_bytes!("../../../examples/production.yaml"),
    include_bytes!("../../../examples/secured.yaml"),
    include_bytes!("../../../examples/external-name-servers.yaml"),
];

pub(crate) fn manifests(data: &[u8]) {
    match read_manifest(data) {
        Ok(manifest) => drop(validate(&manifest.cluster)),
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}
