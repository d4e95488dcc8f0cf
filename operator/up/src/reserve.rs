//! Free ports that stay a role's own for the whole run.
//!
//! **Invariant:** a reserved port is bound by this process, without listening, from before its role
//! starts until the run ends, so the kernel gives it to nobody else: not while the role is still
//! reading its data, and not between a crash and the next start. Linux lets the role listen beside
//! our socket because both ask for `SO_REUSEADDR`. Other systems do not; there a role with port 0
//! asks the kernel itself, and may be too late.

use crate::plan::{ProcessPlan, Role};
use rmq_net::{ReservedPort, port_beside};
use std::io;
use std::net::SocketAddr;

/// The fast channel and the health page below a broker's port, and replication above it, as with
/// the usual ports.
const BROKER_NEIGHBOURS: [i16; 3] = [-2, -1, 1];
const BROKER_HEALTH: i16 = -1;
/// Clients of the 4.x protocol connect one port below those of gRPC.
const PROXY_NEIGHBOURS: [i16; 1] = [-1];

/// The ports of one process, held until the value is dropped.
#[derive(Debug)]
pub(crate) struct Reserved {
    pub(crate) listen: SocketAddr,
    pub(crate) health: SocketAddr,
    _held: Vec<ReservedPort>,
}

/// Takes free ports for a process that was planned without; `None` if it has its ports.
pub(crate) fn reserve(plan: &ProcessPlan) -> io::Result<Option<Reserved>> {
    if plan.listen.port() != 0 {
        return Ok(None);
    }
    if !can_hold_ports() {
        return chosen(plan);
    }
    let neighbours: &[i16] = match plan.role {
        Role::Proxy => &PROXY_NEIGHBOURS,
        Role::NameServer | Role::Controller => &[],
        Role::Broker => return broker(plan.listen).map(Some),
    };
    let listen = ReservedPort::take_free(plan.listen, neighbours)?;
    let health = ReservedPort::take_free(plan.health, &[])?;
    Ok(Some(Reserved {
        listen: listen.addr(),
        health: health.addr(),
        _held: vec![listen, health],
    }))
}

/// Tests on Linux set the variable to run a debug build as it runs on other systems.
fn can_hold_ports() -> bool {
    let portable = cfg!(debug_assertions) && std::env::var_os("ROCKETMQ_TEST_PORTABLE").is_some();
    cfg!(target_os = "linux") && !portable
}

/// Where ports cannot be kept: controllers must know each other's before they start, so theirs are
/// chosen and given back at once. So are those of a broker that is asked about its restore before it listens.
fn chosen(plan: &ProcessPlan) -> io::Result<Option<Reserved>> {
    let (listen, health) = if !plan.restore.is_empty() {
        let reserved = broker(plan.listen)?;
        (reserved.listen, reserved.health)
    } else if plan.role == Role::Controller {
        let listen = ReservedPort::take_free(plan.listen, &[])?;
        let health = ReservedPort::take_free(plan.health, &[])?;
        (listen.addr(), health.addr())
    } else {
        return Ok(None);
    };
    Ok(Some(Reserved {
        listen,
        health,
        _held: Vec::new(),
    }))
}

fn broker(addr: SocketAddr) -> io::Result<Reserved> {
    let held = ReservedPort::take_free(addr, &BROKER_NEIGHBOURS)?;
    let listen = held.addr();
    Ok(Reserved {
        listen,
        health: port_beside(listen, BROKER_HEALTH).ok_or(io::ErrorKind::AddrNotAvailable)?,
        _held: vec![held],
    })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, TcpListener, TcpStream};
    use std::path::PathBuf;

    fn process(role: Role, port: u16) -> ProcessPlan {
        let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        ProcessPlan {
            role,
            name: "a".to_owned(),
            group: None,
            id: None,
            expected_members: None,
            listen: addr,
            health: addr,
            dir: PathBuf::from("/d"),
            config: String::new(),
            restore: String::new(),
            restored: String::new(),
        }
    }

    #[test]
    fn a_role_listens_on_its_reserved_ports_again_and_again() {
        for role in [Role::NameServer, Role::Broker, Role::Proxy] {
            let reserved = reserve(&process(role, 0)).unwrap().unwrap();
            for _ in 0..3 {
                for addr in [reserved.listen, reserved.health] {
                    let listener = TcpListener::bind(addr).unwrap();
                    TcpStream::connect(addr).unwrap();
                    drop(listener);
                    assert!(
                        TcpStream::connect(addr).is_err(),
                        "{addr}: we do not listen"
                    );
                }
            }
        }
    }

    #[test]
    fn the_kernel_gives_a_reserved_port_to_nobody_else() {
        let all: Vec<Reserved> = (0..20)
            .map(|_| reserve(&process(Role::Broker, 0)).unwrap().unwrap())
            .collect();
        let mut ports: Vec<u16> = all
            .iter()
            .flat_map(|reserved| {
                [-2, -1, 0, 1].map(|step| port_beside(reserved.listen, step).unwrap().port())
            })
            .collect();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), 4 * all.len());
        let others: Vec<TcpListener> = (0..200)
            .map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap())
            .collect();
        assert!(others.iter().all(|other| {
            let port = other.local_addr().unwrap().port();
            ports.binary_search(&port).is_err()
        }));
    }

    #[test]
    fn the_health_page_of_a_broker_is_one_port_below_as_with_the_usual_ports() {
        let reserved = reserve(&process(Role::Broker, 0)).unwrap().unwrap();
        assert_eq!(reserved.health.port() + 1, reserved.listen.port());
    }

    #[test]
    fn a_port_of_the_plan_is_left_to_the_plan() {
        assert!(reserve(&process(Role::Broker, 10911)).unwrap().is_none());
    }
}
