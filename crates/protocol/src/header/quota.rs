//! Requests of this project for quotas. None of them has header fields.

/// Gives a master a [`QuotaList`](crate::body::QuotaList). Each entry replaces the quota of its kind and name, and
/// one without limits deletes it. All entries are stored, or none.
pub const SET_QUOTAS: i32 = 10_994;
/// Asks a member for the [`QuotaList`](crate::body::QuotaList) that the caller may see.
pub const LIST_QUOTAS: i32 = 10_995;
/// Asks a master for the [`QuotaUsageList`](crate::body::QuotaUsageList) of its group that the caller may see.
pub const GET_QUOTA_USAGE: i32 = 10_996;
