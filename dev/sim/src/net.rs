//! The network: who reaches whom, and how long it takes.
//!
//! **Invariant:** a message between nodes that are cut off from each other is lost; any other arrives
//! after a few milliseconds, now and then much later. Order is the sender's business.

use rmq_testing::Chance;

/// A host: the controllers come first, then the brokers.
pub(crate) type Node = usize;

pub(crate) const CONTROLLERS: usize = 3;
pub(crate) const NODES: usize = CONTROLLERS + 5;

pub(crate) fn address_of(node: Node) -> String {
    format!("host{node}")
}

/// Nothing for an address in another cluster.
pub(crate) fn node_at(address: &str) -> Option<Node> {
    address.strip_prefix("host")?.parse().ok()
}

#[derive(Clone, Debug)]
pub(crate) struct Net {
    cut: [[bool; NODES]; NODES],
    usual_delay_max: u64,
}

impl Net {
    pub(crate) fn new(rng: &mut Chance) -> Self {
        Self {
            cut: Default::default(),
            usual_delay_max: if rng.one_in(2) { 4 } else { 30 },
        }
    }

    /// The delay of a message, or nothing if it is lost.
    pub(crate) fn delay(&self, from: Node, to: Node, rng: &mut Chance) -> Option<u64> {
        if self.cut[from][to] {
            return None;
        }
        let slow = rng.one_in(50);
        Some(rng.between(1, if slow { 120 } else { self.usual_delay_max }))
    }

    pub(crate) fn cut_both(&mut self, a: Node, b: Node) {
        self.cut[a][b] = true;
        self.cut[b][a] = true;
    }

    pub(crate) fn cut_one_way(&mut self, from: Node, to: Node) {
        self.cut[from][to] = true;
    }

    pub(crate) fn isolate(&mut self, inside: &[Node]) {
        for a in inside {
            for b in (0..NODES).filter(|b| !inside.contains(b)) {
                self.cut_both(*a, b);
            }
        }
    }

    pub(crate) fn heal(&mut self) {
        self.cut = Default::default();
    }
}
