//! Whole brokers with replicas and a real controller, in one process on free ports.

mod archive;
mod archive_reads;
mod deletions;
mod durability;
mod evidence;
mod failover;
mod forwarding;
mod holdings;
mod large;
mod late_replica;
mod light;
mod lite;
mod load;
mod lost_tables;
mod migrating;
mod peer_tls;
mod pop_handover;
mod popping;
mod quotas;
mod readiness;
mod ready_to_lead;
mod rebuilt;
mod repair;
mod restored;
mod retention;
mod rig;
mod roles;
mod routes;
mod slow;
mod stalled;
mod tables;
mod transactions;
mod users;
mod wrong_clock;

use rig::Group;
