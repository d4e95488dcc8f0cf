//! Lite topics: sends that are spread over many of them.
//!
//! Invariant: any `--lite-topics` consecutive sends go to different lite topics. The generator keeps nothing for each.

mod receive;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use rmq_protocol::lite;

use super::{describe, plan};
use crate::control::{Control, create_topic, resolve};
use crate::engine::{self, Plan, Traffic};
use crate::frames::{SendShape, Template};
use crate::reply;
use crate::report::Report;
use crate::{LiteArgs, LitePart};

/// The property up to the digits of the name, escaped for JSON.
const PROPERTY: &str = "__LITE_TOPIC\\u0001s";
const DIGITS: usize = 8;
/// A prime above any number of lite topics, so that its multiples visit them all. Sending in the order of the names
/// would flatter a sorted index.
const STRIDE: u64 = 2_654_435_761;

fn name(number: u32) -> String {
    format!("s{number:0DIGITS$}")
}

#[derive(Debug)]
struct Sends {
    /// For each queue of the parent, with the position of the name's digits.
    templates: Vec<(Template, usize)>,
    body: Bytes,
    lite_topics: u64,
    sent: u64,
}

impl Sends {
    fn new(parent: &str, shape: &SendShape, lite_topics: u32) -> Self {
        let body = shape.body();
        let property = format!("{PROPERTY}{}\\u0002", "0".repeat(DIGITS));
        let templates = (0..shape.queues).filter_map(|queue| {
            let template = shape.template_with(parent, queue, body.len(), &property);
            let mut head = Vec::new();
            template.write(0, 0, &mut head);
            Some((template, reply::find(&head, PROPERTY.as_bytes())?))
        });
        Self {
            templates: templates.collect(),
            body: body.into(),
            lite_topics: lite_topics.into(),
            sent: 0,
        }
    }
}

impl Traffic for Sends {
    fn request(&mut self, _lane: usize, opaque: i32, out: &mut Vec<u8>) {
        let mut number = self.sent % self.lite_topics * STRIDE % self.lite_topics;
        let (template, digits_at) = &self.templates[number as usize % self.templates.len()];
        let at = out.len() + digits_at;
        template.write(opaque, self.sent, out);
        for digit in out[at..at + DIGITS].iter_mut().rev() {
            *digit = b'0' + (number % 10) as u8;
            number /= 10;
        }
        template.write_body(&self.body, out);
        self.sent += 1;
    }
}

/// `bench lite`.
pub(crate) fn run(args: &LiteArgs) -> Result<Report> {
    let addr = resolve(&args.addr)?;
    if args.part == LitePart::Receive {
        return receive::measure(args, addr);
    }
    let attributes = format!("+message.type={}", lite::MESSAGE_TYPE);
    let create = create_topic(&args.topic, args.queues).with_ext("attributes", attributes);
    (Control::connect(addr)?.call(create)).context("cannot create the parent topic")?;
    let (size, count, load) = (args.size, args.lite_topics, &args.load);
    let title = format!("send {size} B, {}, {count} lite topics", describe(load));
    let mut plan = plan(title, addr, load);
    if args.part == LitePart::Fill {
        plan = Plan {
            warmup: std::time::Duration::ZERO,
            requests_max: Some(u64::from(count) * u64::from(args.each)),
            ..plan
        };
    }
    let shape = SendShape::new(1, size, args.queues);
    let measured = engine::run(&plan, &mut Sends::new(&args.topic, &shape, count));
    let measured = measured.context("sending")?;
    Ok(plan.report(&measured))
}

#[cfg(test)]
mod tests {
    use rmq_protocol::message::properties::{self, names};
    use rmq_protocol::remoting::{Command, Split, split_frame};

    use super::*;
    use crate::frames::OPAQUE_FIRST;

    #[test]
    fn a_round_of_sends_reaches_every_lite_topic_once() {
        let shape = SendShape {
            batch: 1,
            size: 4,
            born_at: 1,
            queues: 12,
        };
        let mut sends = Sends::new("T", &shape, 100);
        let mut reached = Vec::new();
        for _ in 0..100 {
            let mut out = vec![0; 3];
            sends.request(0, OPAQUE_FIRST, &mut out);
            let Split::Frame { frame, .. } = split_frame(&out[3..], 1 << 20).unwrap() else {
                panic!("no frame")
            };
            let send = Command::decode(frame).unwrap();
            let text = send.ext.get("i").unwrap().as_bytes();
            reached.push(
                properties::get_str(text, names::LITE_TOPIC)
                    .unwrap()
                    .to_owned(),
            );
        }
        assert!(!reached.is_sorted());
        reached.sort();
        assert_eq!(reached, (0..100).map(name).collect::<Vec<_>>());
    }
}
