//! Collecting a role's metrics, some of which are read from its volume.
//!
//! **Invariant:** a hung volume holds at most one thread here, and never the one that serves probes and heartbeats.

use super::HealthSource;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

#[derive(Default)]
pub(super) struct Scraper {
    turn: Arc<Mutex<()>>,
}

impl Scraper {
    /// All metrics of `source`, or only the vital ones if the others take longer than `deadline`.
    pub(super) async fn scrape(
        &self,
        source: &Arc<dyn HealthSource>,
        deadline: Duration,
    ) -> String {
        let all = async {
            let turn = Arc::clone(&self.turn).lock_owned().await;
            let source = Arc::clone(source);
            let collect = move || {
                let mut text = String::new();
                source.metrics(&mut text);
                drop(turn);
                text
            };
            tokio::task::spawn_blocking(collect).await
        };
        if let Ok(Ok(text)) = tokio::time::timeout(deadline, all).await {
            return text;
        }
        let mut text = String::new();
        source.vital_metrics(&mut text);
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts its reads, which wait for the lock.
    struct Volume(Arc<Mutex<u32>>);

    impl HealthSource for Volume {
        fn live(&self) -> Result<(), String> {
            Ok(())
        }
        fn ready(&self) -> Result<(), String> {
            Ok(())
        }
        fn metrics(&self, out: &mut String) {
            *self.0.blocking_lock() += 1;
            out.push_str("all");
        }
        fn vital_metrics(&self, out: &mut String) {
            out.push_str("vital");
        }
    }

    #[tokio::test]
    async fn scrapes_of_a_hung_volume_get_the_vital_metrics_and_share_one_thread() {
        let reads = Arc::new(Mutex::new(0));
        let source: Arc<dyn HealthSource> = Arc::new(Volume(Arc::clone(&reads)));
        let scraper = Scraper::default();
        let hang = reads.lock().await;
        for _ in 0..3 {
            assert_eq!(scraper.scrape(&source, Duration::ZERO).await, "vital");
        }
        drop(hang);
        assert_eq!(scraper.scrape(&source, Duration::MAX).await, "all");
        assert_eq!(*reads.lock().await, 2);
    }
}
