//! What goes wrong, and when.
//!
//! **Invariant:** a seed draws only some kinds of faults, so that rare combinations of them meet often.

use crate::{Partial, Setup};
use rmq_testing::Chance;

/// Faults of a seed begin before this time, in milliseconds.
const SEEDED_MILLIS: u64 = 90_000;

/// Whom a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// Controller 0, 1 or 2.
    Controller(usize),
    /// The broker on this host, counted from 0.
    Broker(usize),
    /// The broker that took office last.
    Master,
    /// One of the other brokers, counted from the host after the master's.
    Replica(usize),
}

/// A part of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The whole log.
    Log,
    /// The newest files of the log.
    LogTail,
    /// The oldest files of the log.
    LogHead,
    /// The list of epochs.
    Epochs,
    /// The ids of the volume and of its history.
    Membership,
    /// The broker id.
    BrokerId,
    /// The tables of topics, groups and offsets.
    Tables,
}

/// Something that goes wrong, or is mended. A fault that replaces or deletes files kills the process first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The process ends; peers see connections closed.
    Kill(Target),
    /// A broker shuts down in order.
    Stop(Target),
    /// The next broker that truncates its log is killed so many milliseconds later.
    KillAfterCut(u64),
    /// The host of a broker loses power: peers see nothing, and what was not flushed may be gone.
    PowerCut(Target),
    /// Every broker is killed.
    KillBrokers,
    /// Every host loses power.
    PowerCutAll,
    /// The process stands still for so many milliseconds.
    Pause(Target, u64),
    /// A broker goes on running and works badly, until [`Fault::MendAll`].
    Impair(Target, Partial),
    /// A controller's wall clock is set to so many milliseconds.
    ClockStep(usize, u64),

    /// Two nodes do not reach each other.
    Cut(Target, Target),
    /// The first node does not reach the second.
    CutOneWay(Target, Target),
    /// A node reaches nobody.
    Isolate(Target),
    /// Two nodes reach only each other.
    IsolatePair(Target, Target),
    /// A broker reaches no controller.
    CutFromControllers(Target),
    /// A proxy cleanly closes a broker's connections to the controllers.
    CloseConnections(Target),
    /// A proxy cleanly closes a broker's replication links.
    CloseLinks(Target),

    /// Every controller is killed.
    KillControllers,
    /// Every controller is killed and loses its volume.
    WipeControllers,
    /// A backup of the controllers' volumes is taken.
    BackUpControllers,
    /// The controllers restart from that backup, on a whole network. Only while a master runs, because nothing
    /// else is certain to know what they have lost.
    RestoreControllers,
    /// Every process is killed, and every volume gets the files of a release of state format 1. Only for scripts
    /// whose elections have the same winners in that format.
    StopInFormat1,

    /// A group of two gets a third broker, with an empty volume and the configuration of the other two.
    AddMember,
    /// A broker gets an empty volume.
    Wipe(Target),
    /// A part of a broker's volume is deleted.
    Delete(Target, Part),
    /// A snapshot of a broker's volume is taken. It does not count as a copy until it is restored.
    Snapshot(Target),
    /// A broker's volume is restored from its snapshot.
    RollBack(Target),
    /// The second broker's volume is replaced by a copy of the first one's.
    Clone(Target, Target),
    /// A broker gets a volume of another cluster, until [`Fault::MendAll`] returns its own.
    Foreign(Target),
    /// A broker's volume refuses writes.
    ReadOnly(Target),
    /// A record on a broker's volume is damaged.
    FlipBit(Target),
    /// Another file fills a broker's volume, until the broker has deleted the oldest files of its log.
    Fill(Target),
    /// A broker runs on its volume without controllers, takes some sends, and stops.
    RunAlone(Target),

    /// Somebody wants this broker to be master.
    Switchover(Target),
    /// Somebody elects this broker and acknowledges the loss of data.
    Force(Target),

    /// The process is started.
    Start(Target),
    /// Every controller is started.
    StartControllers,
    /// The network is whole again.
    Heal,
    /// The network is whole, every volume is its host's own and writable, and every process is started.
    MendAll,
}

/// Faults for one run.
pub(crate) fn seeded(rng: &mut Chance, setup: Setup) -> Vec<(u64, Fault)> {
    let mut kinds: Vec<u64> = (0..KINDS).filter(|_| rng.one_in(3)).collect();
    kinds.push(rng.between(0, KINDS - 1));
    let mut faults = Vec::new();
    let mut at = rng.between(1000, 8000);
    while at < SEEDED_MILLIS {
        if rng.one_in(12) {
            at = harmless(rng, setup, at, &mut faults);
        }
        for _ in 0..rng.between(1, 3) {
            let kind = kinds[rng.between(0, kinds.len() as u64 - 1) as usize];
            at = draw(rng, setup, kind, at, &mut faults) + millis(rng, 2000);
        }
        for _ in 0..rng.between(0, 2) {
            at += millis(rng, 4000);
            let mend = match rng.between(0, 3) {
                0 => Fault::Heal,
                1 => Fault::StartControllers,
                _ => Fault::Start(broker(rng, setup)),
            };
            faults.push((at, mend));
        }
        at += millis(rng, 16_000);
        if !rng.one_in(4) {
            faults.push((at, Fault::MendAll));
            at += millis(rng, 10_000);
        }
    }
    faults
}

/// Up to `most`, and often much less.
pub(crate) fn millis(rng: &mut Chance, most: u64) -> u64 {
    let most = if rng.one_in(3) { most / 16 } else { most };
    rng.between(0, most)
}

pub(crate) fn broker(rng: &mut Chance, setup: Setup) -> Target {
    let hosts = setup.hosts() as u64;
    match rng.between(0, 4) {
        0 | 1 => Target::Master,
        2 => Target::Replica(rng.between(0, hosts - 2) as usize),
        _ => Target::Broker(rng.between(0, hosts - 1) as usize),
    }
}

fn anyone(rng: &mut Chance, setup: Setup) -> Target {
    if rng.one_in(2) {
        Target::Controller(rng.between(0, 2) as usize)
    } else {
        broker(rng, setup)
    }
}

/// Lets the group recover, then adds faults that must not disturb it. Returns when they are over.
fn harmless(rng: &mut Chance, setup: Setup, mut at: u64, faults: &mut Vec<(u64, Fault)>) -> u64 {
    faults.push((at, Fault::MendAll));
    at += 10_000;
    for _ in 0..rng.between(1, 4) {
        let fault = match rng.between(0, 3) {
            0 | 1 => Fault::KillControllers,
            2 => Fault::CloseConnections(broker(rng, setup)),
            _ => Fault::CloseLinks(broker(rng, setup)),
        };
        faults.push((at, fault));
        at += millis(rng, 12_000);
    }
    faults.push((at, Fault::StartControllers));
    at + millis(rng, 8000)
}

const KINDS: u64 = 32;
/// No fault follows a restore of the controllers before they have had the time to hear the master.
const RESTORE_MILLIS: u64 = 5000;

/// Adds a fault of this kind; returns the time of its last step.
fn draw(
    rng: &mut Chance,
    setup: Setup,
    kind: u64,
    mut at: u64,
    faults: &mut Vec<(u64, Fault)>,
) -> u64 {
    const PARTS: [Part; 6] = [
        Part::Log,
        Part::LogTail,
        Part::Epochs,
        Part::Membership,
        Part::BrokerId,
        Part::Tables,
    ];
    let one = broker(rng, setup);
    let other = broker(rng, setup);
    let any = anyone(rng, setup);
    let fault = match kind {
        0 => Fault::Kill(any),
        1 => Fault::Kill(one),
        2 => Fault::Stop(one),
        3 => Fault::KillAfterCut(rng.between(0, 2) * rng.between(1, 40)),
        4 => Fault::PowerCut(one),
        5 if rng.one_in(2) => Fault::KillBrokers,
        5 => Fault::PowerCutAll,
        6 => Fault::Pause(any, rng.between(200, 12_000)),
        7 => Fault::ClockStep(rng.between(0, 2) as usize, rng.between(0, 2_000_000)),
        8 => Fault::Cut(any, one),
        9 if rng.one_in(2) => Fault::CutOneWay(any, one),
        9 => Fault::CutOneWay(one, any),
        10 => Fault::Isolate(any),
        11 => Fault::IsolatePair(Target::Master, any),
        12 => Fault::CutFromControllers(one),
        13 => Fault::CloseConnections(one),
        14 => Fault::CloseLinks(one),
        15 => Fault::KillControllers,
        16 => Fault::WipeControllers,
        17 => Fault::Wipe(one),
        18 => Fault::Delete(one, PARTS[rng.between(0, 5) as usize]),
        19 => {
            faults.push((at, Fault::Snapshot(one)));
            at += millis(rng, 5000);
            Fault::RollBack(one)
        }
        20 => Fault::RollBack(one),
        21 => Fault::Clone(one, other),
        22 => Fault::Foreign(one),
        23 => Fault::ReadOnly(one),
        24 => Fault::FlipBit(one),
        25 if rng.one_in(2) => Fault::Force(one),
        27 => Fault::Delete(one, Part::LogHead),
        28 => Fault::AddMember,
        29 => {
            faults.push((rng.between(0, at), Fault::BackUpControllers));
            faults.push((at + RESTORE_MILLIS, Fault::RestoreControllers));
            return at + 2 * RESTORE_MILLIS;
        }
        30 => Fault::Fill(one),
        31 => Fault::RunAlone(one),
        _ => Fault::Switchover(one),
    };
    faults.push((at, fault));
    let changed = match fault {
        Fault::Wipe(target)
        | Fault::Delete(target, _)
        | Fault::RollBack(target)
        | Fault::Clone(_, target)
        | Fault::RunAlone(target)
        | Fault::Foreign(target) => Some(Fault::Start(target)),
        Fault::WipeControllers => Some(Fault::StartControllers),
        _ => None,
    };
    if let Some(start) = changed.filter(|_| !rng.one_in(3)) {
        faults.push((at + millis(rng, 3000), start));
    }
    at
}
