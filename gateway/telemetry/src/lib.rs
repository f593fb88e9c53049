//! What a gateway records about each call. Every output starts from one
//! [`access_log::AccessRecord`], and none of them can block a call.

pub mod access_log;
pub mod limits;
pub mod side;
pub mod tap;
pub mod trace;
