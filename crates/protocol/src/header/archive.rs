//! Requests of this project for a broker's archive. None of them has header fields.

/// Asks a member for its [`ArchiveStatus`](crate::body::ArchiveStatus).
pub const GET_ARCHIVE_STATUS: i32 = 10_980;
/// Gives a master the cluster's manifest, in the body, to store in the archive.
pub const PUT_ARCHIVE_MANIFEST: i32 = 10_981;
/// Has a master stop its group's writes, upload the end of the log and write a seal. Responds with the status.
pub const SEAL_ARCHIVE: i32 = 10_982;
/// Takes a seal back, so that the group accepts writes again. Responds with the status.
pub const UNSEAL_ARCHIVE: i32 = 10_983;
/// Has a master upload what is confirmed without waiting for the interval. Responds with the status.
pub const FLUSH_ARCHIVE: i32 = 10_984;

/// Begins the last line of an archived manifest, a comment that lists the running groups with spaces between them.
pub const MANIFEST_GROUPS_PREFIX: &str = "# broker groups: ";
