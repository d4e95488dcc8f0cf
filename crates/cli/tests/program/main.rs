//! The program from outside: exit codes, lines, processes. One binary, so that it links once.

#[cfg(test)]
mod admin_access;
#[cfg(test)]
mod admin_verbs;
#[cfg(test)]
mod archive;
#[cfg(test)]
mod bench;
#[cfg(test)]
mod config_files;
#[cfg(test)]
mod console_actions;
#[cfg(test)]
mod gateway;
#[cfg(test)]
mod integrity;
#[cfg(test)]
mod memory;
#[cfg(test)]
mod metrics_reference;
#[cfg(test)]
mod migrate;
#[cfg(test)]
mod missing_group;
#[cfg(test)]
mod program;
#[cfg(test)]
mod start_failures;
#[cfg(test)]
mod tls;
#[cfg(test)]
mod up;
#[cfg(test)]
mod version;
