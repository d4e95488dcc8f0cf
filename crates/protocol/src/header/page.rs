//! Fields of this project with which a listing is read in pages, in part, or only when it has changed.
//!
//! **Invariant:** a server that ignores them responds with the whole listing, which is a valid only page.

/// In a request: [`FIRST_PAGE`], or what the last response named. Without it, the response has the whole listing.
pub const PAGE_FIELD: &str = "rmqPage";
/// The value of [`PAGE_FIELD`] that begins a listing.
pub const FIRST_PAGE: &str = "0";
/// In a response: the value of [`PAGE_FIELD`] with which the request is to be repeated. The last page has none.
pub const NEXT_PAGE_FIELD: &str = "rmqNextPage";
/// In a page of code 21 or 201: the table's version. A request that names the current one gets no rows.
pub const TABLE_VERSION_FIELD: &str = "rmqTableVersion";
/// In a paged request of code 21 or 201: the only names that are wanted, separated by commas.
pub const NAMES_FIELD: &str = "rmqNames";
/// The most names in [`NAMES_FIELD`].
pub const NAMES_MAX: usize = 100;
