//! Admission, by example and by property.
