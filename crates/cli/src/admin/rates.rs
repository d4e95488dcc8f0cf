//! A group's rates and its time to catch up, as `admin group progress` shows them.

use std::fmt;

use rmq_admin::{Rates, text};
use serde::Serialize;

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RatesView {
    #[serde(flatten)]
    pub(super) rates: Rates,
    /// 0 if the group keeps up, and `None` if it does not catch up at these rates.
    catch_up_seconds: Option<u64>,
}

impl RatesView {
    pub(super) fn new(rates: Rates, lag: i64) -> Self {
        Self {
            rates,
            catch_up_seconds: rates.catch_up_seconds(lag),
        }
    }

    pub(super) fn never_catches_up(self) -> bool {
        self.catch_up_seconds.is_none()
    }
}

impl fmt::Display for RatesView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Rates { arriving, finished } = self.rates;
        write!(f, "arriving {arriving:.2}/s, finished {finished:.2}/s, ")?;
        match self.catch_up_seconds {
            None => f.write_str("not catching up"),
            Some(0) => f.write_str("keeping up"),
            Some(seconds) => write!(
                f,
                "catching up in {}",
                text::duration(seconds.saturating_mul(1000))
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::output::json_line;

    #[test]
    fn the_rates_say_whether_and_when_a_group_catches_up() {
        let view = |arriving, finished, lag| RatesView::new(Rates { arriving, finished }, lag);
        assert_eq!(
            view(7.6, 5.0, 900).to_string(),
            "arriving 7.60/s, finished 5.00/s, not catching up"
        );
        for (shown, end) in [
            (view(2.0, 5.0, 900), "catching up in 5 min"),
            (view(5.1, 5.0, 20), "keeping up"),
            (view(0.0, 0.0, 0), "keeping up"),
            (view(0.0, 0.0, 1), "not catching up"),
        ] {
            assert!(shown.to_string().ends_with(end), "{shown}");
        }
        assert_eq!(
            json_line(&view(2.0, 5.0, 900)).unwrap(),
            r#"{"arriving":2.0,"finished":5.0,"catchUpSeconds":300}"#
        );
    }
}
