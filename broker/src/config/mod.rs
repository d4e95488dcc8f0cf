//! Configuration of a broker: Java's `broker.conf` keys as one typed table.
//!
//! Three shapes: text (properties of Java, or our own kebab-case YAML) → [`Settings`] (typed, bounds
//! checked) → options of each part. **Invariant:** no value ever becomes a command, and no key that
//! names a path or an address can be changed over the wire (CVE-2023-33246).

pub(crate) mod access;
mod archive;
mod group;
mod identity;
mod inert;
mod labels;
mod lists;
mod live;
mod load;
mod memory;
mod migrate;
mod refused;
mod settings;
pub(crate) mod startup;
pub(crate) mod tuning;
mod value;

pub use access::{InitialUser, RequestCodes};
pub(crate) use group::{check_group, parse_controllers};
pub(crate) use identity::Identity;
pub(crate) use labels::parse as parse_labels;
pub use lists::parse_levels;
pub(crate) use lists::{delete_hours, parse_addresses};
pub use live::{LiveSettings, OVERRIDES_FILE, UpdateError, apply_overrides};
#[cfg(test)]
pub(crate) use load::parse_properties;
pub use load::{Loaded, read, reference};
pub use rmq_config::{Change, syntax::Int};
pub use settings::Settings;
pub use value::{BrokerRole, FlushDiskType, RequestMode, RestoreMode, WhenFull};

#[cfg(test)]
mod tests;
