//! Going back to an image whose controllers read only an older format of their state.

use super::brokers::{Reply, listen};
use super::*;
use rmq_protocol::remoting::{Command, request_code as code};
use std::sync::Mutex;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

const CONTROLLER: &str = "shop-controller-0";

/// The newest format that a controller reads, and that of its state. Older releases report neither.
type Formats = (Option<u32>, Option<u32>);

/// Runs the controllers of `old`, then those of `new`, then asks for `old` again. Returns the world afterwards.
async fn roll_back(old: Formats, new: Formats) -> World {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = socket.local_addr().unwrap().port();
    let formats = Arc::new(Mutex::new(old));
    let reported = Arc::clone(&formats);
    let reply: Reply = Arc::new(move |request| {
        let mut done = Command::success(request.opaque);
        if request.code != code::CONTROLLER_GET_METADATA_INFO {
            return done.with_body("{}");
        }
        let (reads, state) = *reported.lock().unwrap();
        for (field, format) in [("rmqFormat", reads), ("rmqStateFormat", state)] {
            if let Some(format) = format {
                done = done.with_ext(field, format.to_string());
            }
        }
        done.with_ext("isLeader", "false")
    });
    let mut controller = JoinSet::new();
    controller.spawn(listen(socket, reply));
    let mut world = World::new();
    world.edit(&json!({
        "controller": {"replicas": 1}, "brokers": {"groups": 1, "replicasPerGroup": 1},
        "security": {"internalTls": false}, "updateStrategy": {"type": "OnDelete"},
    }));
    let at = path(Kind::Pod, CONTROLLER);
    for (tag, reports) in [("old", old), ("new", new)] {
        world.edit(&json!({"image": {"tag": tag}}));
        to_rest(&mut world).await;
        world.delete(&at);
        make_pods(&mut world);
        *formats.lock().unwrap() = reports;
        let pod = world.objects.get_mut(&at).unwrap();
        pod["status"]["podIP"] = json!("127.0.0.1");
        pod["spec"]["containers"][0]["ports"] =
            json!([{"name": "remoting", "containerPort": port}]);
        to_rest(&mut world).await;
    }
    // The operator must know it while no controller can be asked.
    world.delete(&at);
    world.edit(&json!({"image": {"tag": "old"}}));
    to_rest(&mut world).await;
    world
}

fn image(world: &World) -> &Value {
    let set = &world.objects[&path(Kind::StatefulSet, "shop-controller")];
    &set["spec"]["template"]["spec"]["containers"][0]["image"]
}

#[tokio::test]
async fn controllers_do_not_go_back_to_an_image_that_cannot_read_their_state() {
    for (old, new) in [
        ((None, None), (Some(2), Some(2))),
        ((None, None), (Some(2), None)),
        ((Some(2), Some(2)), (Some(3), Some(3))),
    ] {
        let mut world = roll_back(old, new).await;
        assert_eq!(image(&world), "rocketmq:new", "{old:?} {new:?}");
        let status = world.objects[&path(Kind::RocketMQCluster, "shop")]["status"].to_string();
        assert!(status.contains("rocketmq:old cannot read"), "{status}");
        world.edit(&json!({"image": {"tag": "newer"}}));
        to_rest(&mut world).await;
        assert_eq!(image(&world), "rocketmq:newer");
    }
}

#[tokio::test]
async fn the_way_back_is_open_until_the_state_has_changed_its_format() {
    for (old, new) in [
        ((None, None), (Some(2), Some(1))),
        ((Some(2), None), (Some(2), Some(2))),
    ] {
        let world = roll_back(old, new).await;
        assert_eq!(image(&world), "rocketmq:old", "{old:?} {new:?}");
    }
}
