//! Targets for what brokers send to each other, give to clients as handles, and write into system topics.
//!
//! **Invariant:** what a parser accepts can be written and is then read as the same value.

use bytes::BytesMut;
use rmq_protocol::ha::{
    EpochStart, MasterFrame, ReplicaFrame, Taken, TransferHead, take_from_master,
    take_from_replica, write_handshake,
};
use rmq_protocol::pop::{
    ACK_TAG, BATCH_ACK_TAG, BatchAckRequest, BitSet, CHECKPOINT_TAG, OrderInfoFile, ReceiptHandle,
    ReviveRecord, parse_message_offsets, parse_order_counts, parse_start_offsets,
};
use rmq_transaction::{Checkpoint, decode_ops, encode_ops};

pub(crate) const POP_HANDLES: &[&str] = &[
    "extra_info",
    "receipt_",
    "start_offset",
    "msg_offset",
    "order_count",
];
pub(crate) const TRANSACTIONS: &[&[u8]] = &[b"v1 90:70 3:0 40:2", b"3,43,"];

/// A frame is written as the bytes that it took, and an incomplete one asks for more than there is.
pub(crate) fn replication_frames(data: &[u8]) {
    fn check<T>(data: &[u8], taken: Option<Taken<T>>, write: fn(&T, &mut BytesMut)) {
        match taken {
            Some(Taken::Incomplete { needed }) => assert!(needed > data.len()),
            Some(Taken::Frame(frame, length)) => {
                let mut written = BytesMut::new();
                write(&frame, &mut written);
                assert_eq!(written[..], data[..length]);
            }
            None => {}
        }
    }
    check(data, take_from_master(data).ok(), write_master_frame);
    check(data, take_from_replica(data).ok(), ReplicaFrame::write);
}

fn write_master_frame(frame: &MasterFrame<'_>, out: &mut BytesMut) {
    match frame {
        MasterFrame::Handshake {
            max_offset,
            last_epoch,
            epochs,
        } => write_handshake(*max_offset, *last_epoch, epochs, out),
        MasterFrame::Transfer { head, body } => {
            head.write(body.len() as u32, out);
            out.extend_from_slice(body);
        }
    }
}

pub(crate) fn replication_seeds() -> Vec<Vec<u8>> {
    let (mut handshake, mut transfer) = (BytesMut::new(), BytesMut::new());
    let epochs = [(1, 0), (3, 4096)].map(|(epoch, start_offset)| EpochStart {
        epoch,
        start_offset,
    });
    write_handshake(8192, 3, &epochs, &mut handshake);
    let head = TransferHead {
        offset: 8192,
        epoch: 3,
        epoch_start: 4096,
        confirm_offset: 8000,
    };
    let body = b"records";
    write_master_frame(&MasterFrame::Transfer { head, body }, &mut transfer);
    let hello = b"RMQH\0\x02\0\x01\0\0\0\0\0\0\0\x02\0\0\0\x03agenerate-history";
    vec![handshake.to_vec(), transfer.to_vec(), hello.to_vec()]
}

/// Receipt handles, and the lists in the header of a pop's response.
pub(crate) fn pop_handles(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    if let Ok(handle) = ReceiptHandle::parse(&text) {
        let _ = (handle.check("broker-a"), handle.stored_topic("T", "G"));
        let written = handle.to_string();
        assert_eq!(ReceiptHandle::parse(&written), Ok(handle));
    }
    if let Ok(bits) = BitSet::parse(&text) {
        let again = BitSet::parse(&bits.to_base64()).expect("our own text is read");
        assert!(again.iter().eq(bits.iter()));
    }
    let _ = parse_start_offsets(&text);
    let _ = parse_message_offsets(&text);
    let _ = parse_order_counts(&text);
}

/// Records of the revive topic, batch acknowledgements, and the file of ordered pops.
pub(crate) fn pop_records(data: &[u8]) {
    for tag in [CHECKPOINT_TAG, ACK_TAG, BATCH_ACK_TAG] {
        let Ok(record) = ReviveRecord::decode(tag, data) else {
            continue;
        };
        if let ReviveRecord::Checkpoint(checkpoint) = &record {
            let _ = checkpoint.messages();
        }
        let written = record.to_json();
        let again = ReviveRecord::decode(tag, &written).expect("our own record is read");
        assert_eq!(again.to_json(), written);
    }
    if let Ok(request) = BatchAckRequest::from_json(data) {
        assert!(request.acks.iter().all(|ack| ack.offsets().is_sorted()));
    }
    if let Ok(file) = OrderInfoFile::from_json(data) {
        for info in file.table.values().flat_map(|queues| queues.values()) {
            assert!(info.absolute_offsets().is_none_or(|all| all.is_sorted()));
        }
        let again = OrderInfoFile::from_json(&file.to_json_pretty());
        assert_eq!(again.ok(), Some(file));
    }
}

/// Checkpoints and op records.
pub(crate) fn transaction_checkpoints(data: &[u8]) {
    if let Some(checkpoint) = Checkpoint::decode(data) {
        assert!(checkpoint.open.keys().all(|at| *at < checkpoint.ends.half));
        let again = Checkpoint::decode(checkpoint.encode().as_bytes());
        assert_eq!(again, Some(checkpoint));
    }
    let ended: Vec<u64> = decode_ops(data).collect();
    let written = encode_ops(&ended);
    assert!(decode_ops(written.as_bytes()).eq(ended));
}
