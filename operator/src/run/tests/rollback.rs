//! Going back to an image whose controllers read only an older format of their state.

use super::brokers::{Reply, listen};
use super::*;
use rmq_protocol::remoting::{Command, request_code as code};
use std::sync::Mutex;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

const CONTROLLER: &str = "shop-controller-0";

/// What a controller reports.
#[derive(Clone, Copy, Debug)]
struct Formats {
    /// The newest format that it reads.
    reads: u32,
    /// The format of its state.
    state: u32,
}

const FORMAT_2: Formats = Formats { reads: 2, state: 2 };

/// Runs the controllers of `old`, then those of `new`, then asks for `old` again. Returns the world afterwards.
async fn roll_back(old: Formats, new: Formats) -> World {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = socket.local_addr().unwrap().port();
    let formats = Arc::new(Mutex::new(old));
    let reported = Arc::clone(&formats);
    let reply: Reply = Arc::new(move |request| {
        let done = Command::success(request.opaque);
        if request.code != code::CONTROLLER_GET_METADATA_INFO {
            return done.with_body("{}");
        }
        let Formats { reads, state } = *reported.lock().unwrap();
        done.with_ext("rmqFormat", reads.to_string())
            .with_ext("rmqStateFormat", state.to_string())
            .with_ext("isLeader", "false")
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
    let mut world = roll_back(FORMAT_2, Formats { reads: 3, state: 3 }).await;
    assert_eq!(image(&world), "rocketmq:new");
    let status = world.objects[&path(Kind::RocketMQCluster, "shop")]["status"].to_string();
    assert!(status.contains("rocketmq:old cannot read"), "{status}");
    world.edit(&json!({"image": {"tag": "newer"}}));
    to_rest(&mut world).await;
    assert_eq!(image(&world), "rocketmq:newer");
}

#[tokio::test]
async fn the_way_back_is_open_until_the_state_has_changed_its_format() {
    for new in [FORMAT_2, Formats { reads: 3, state: 2 }] {
        let world = roll_back(FORMAT_2, new).await;
        assert_eq!(image(&world), "rocketmq:old", "{new:?}");
    }
}
