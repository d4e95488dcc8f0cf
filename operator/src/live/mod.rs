//! One cluster as it exists in Kubernetes: its objects, Secrets, addresses and masters, and the objects that name it.
//!
//! Observing and executing both go through [`objects::ClusterHandle`], so they mean the same objects.

pub(crate) mod accounts;
pub(crate) mod acls;
pub(crate) mod address_map;
pub(crate) mod addresses;
pub(crate) mod admin;
pub(crate) mod declared;
pub(crate) mod fallback;
pub(crate) mod kept_volumes;
pub(crate) mod masters;
pub(crate) mod migration;
pub(crate) mod objects;
pub(crate) mod owners;
pub(crate) mod restore;
pub(crate) mod scheduling;
pub(crate) mod secret;
pub(crate) mod security;
pub(crate) mod servers;
pub(crate) mod stand_in;
pub(crate) mod teams;
pub(crate) mod topics;
pub(crate) mod versions;
pub(crate) mod workloads;
