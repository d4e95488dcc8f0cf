//! One of the two servers that are compared, and the workload as it is run there.
//!
//! Invariant: what a workload needs (topics, messages to pull) is made once, by [`Side::prepare`];
//! no measured run makes it again.

use std::net::SocketAddr;

use anyhow::{Context, Result, bail};
use rmq_protocol::remoting::{Command, request_code};

use crate::control::Control;
use crate::frames::topic_names;
use crate::load;
use crate::report::Report;
use crate::{
    CompareArgs, GrpcArgs, GrpcPart, LatencyArgs, LoadArgs, PullArgs, RouteArgs, Workload,
};

/// See the module.
#[derive(Debug)]
pub(super) struct Side<'a> {
    pub(super) addr: SocketAddr,
    pub(super) load: LoadArgs,
    args: &'a CompareArgs,
    /// Of a gateway: the broker behind it.
    broker: &'a str,
    is_floor: bool,
}

impl<'a> Side<'a> {
    /// A server at an address.
    pub(super) fn new(
        args: &'a CompareArgs,
        addr: SocketAddr,
        broker: &'a str,
        pid: Option<u32>,
    ) -> Self {
        Self {
            addr,
            load: LoadArgs {
                pid,
                ..args.load.clone()
            },
            args,
            broker,
            is_floor: false,
        }
    }

    /// The floor broker.
    pub(super) fn floor(args: &'a CompareArgs, addr: SocketAddr, pid: u32) -> Self {
        Self {
            is_floor: true,
            ..Self::new(args, addr, &args.broker, Some(pid))
        }
    }

    /// What to call it.
    pub(super) fn name(&self) -> String {
        if self.is_floor {
            "floor broker".to_owned()
        } else {
            self.addr.to_string()
        }
    }

    /// Makes topics and messages.
    pub(super) fn prepare(&self) -> Result<()> {
        let message = &self.args.message;
        match self.args.workload {
            Workload::Send if !message.no_create => {
                let topics = topic_names(&message.topic, message.topics);
                Control::connect(self.addr)?.create_topics(&topics, message.queues, |_| {})
            }
            Workload::Pull if self.is_floor => {
                // Its records are made by the first pull, which may take longer than a warm-up.
                let pull = Command::request(request_code::PULL_MESSAGE)
                    .with_ext("queueOffset", "0")
                    .with_ext("maxMsgNums", "1")
                    .with_ext("sysFlag", "0");
                Control::connect(self.addr)?.call(pull).map(drop)
            }
            Workload::Pop | Workload::GrpcSend | Workload::GrpcReceive if self.is_floor => {
                bail!(
                    "the floor broker supports neither pop nor gRPC: choose another server with \
                     --against"
                )
            }
            Workload::Pull | Workload::Pop => load::pull::prepare(&self.pull()).map(drop),
            Workload::GrpcReceive => {
                let filling = PullArgs {
                    addr: self.broker.to_owned(),
                    ..self.pull()
                };
                load::pull::prepare(&filling).map(drop)
            }
            // A route is registered for the time of each run; latency and gRPC runs make their topic
            // themselves.
            Workload::Send | Workload::Route | Workload::Latency | Workload::GrpcSend => Ok(()),
        }
    }

    /// Runs the workload once.
    pub(super) fn measure(&self) -> Result<Report> {
        let (args, message) = (self.args, &self.args.message);
        match args.workload {
            Workload::Send => load::send::measure(self.addr, &self.load, message, 0),
            Workload::Pull => load::pull::measure(&self.pull()),
            Workload::Pop => load::pop::measure(&self.pull()),
            Workload::Route => load::route::run(&RouteArgs {
                addr: self.addr.to_string(),
                load: self.load.clone(),
                topic: message.topic.clone(),
                topics: message.topics,
                queues: message.queues,
                register: !message.no_create,
            }),
            Workload::Latency => load::latency::run(&LatencyArgs {
                addr: self.addr.to_string(),
                size: message.size,
                // Not the topic itself: it would be left with one queue.
                topic: format!("{}-latency", message.topic),
                count: args.count,
                gap: args.gap,
                group: args.pull.group.clone(),
                pop: false,
                pid: self.load.pid,
            }),
            Workload::GrpcSend => self.grpc(GrpcPart::Send),
            Workload::GrpcReceive => self.grpc(GrpcPart::Receive),
        }
    }

    fn grpc(&self, part: GrpcPart) -> Result<Report> {
        let message = &self.args.message;
        let args = GrpcArgs {
            addr: self.addr.to_string(),
            load: self.load.clone(),
            broker: self.broker.to_owned(),
            part: Some(part),
            size: message.size,
            topic: message.topic.clone(),
            queues: message.queues,
        };
        load::grpc::run(&args)?
            .pop()
            .context("the run produced no measurement")
    }

    fn pull(&self) -> PullArgs {
        PullArgs {
            addr: self.addr.to_string(),
            load: self.load.clone(),
            message: self.args.message.clone(),
            pull: self.args.pull.clone(),
        }
    }
}
