//! Keeps a static glibc from mapping the host's name-service modules, which need the host's glibc and can crash.
//!
//! The store does not need this. It is here because no other module may use `unsafe`.

/// Limits a static binary to the lookups that are built into it: files and DNS. Call it at the start of the process.
pub fn use_built_in_name_services() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if cfg!(target_feature = "crt-static") {
        use std::ffi::{c_char, c_int};

        // SAFETY: this is the signature in `nss.h`.
        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
        }
        for (database, services) in [(c"hosts", c"files dns"), (c"passwd", c"files")] {
            // SAFETY: both strings are static and end in NUL. A failure leaves the host's setting in force.
            unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
        }
    }
}
