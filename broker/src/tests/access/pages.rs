//! Pages for a user who may not see everything.

use rmq_protocol::{
    body::VisibleNames,
    header::{GET_HOLDINGS, GET_VISIBLE_NAMES, NEXT_PAGE_FIELD},
    remoting::Command,
};

use super::Secured;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_page_names_a_topic_that_the_user_may_not_see() {
    let mut secured = Secured::start("").await;
    let own: Vec<_> = (0..10).map(|number| format!("own{number}")).collect();
    for topic in &own {
        secured.topic(topic, 1).await;
    }
    let user = secured
        .user("ann", &["Topic:own*=Pub", "Group:G=Sub"])
        .await;
    secured.broker.use_client(user);
    let pages = secured.pages(&Command::request(GET_VISIBLE_NAMES)).await;
    assert_eq!(pages.len(), 2);
    assert!(pages[0].ext.get(NEXT_PAGE_FIELD).unwrap().contains("own"));
    let names = pages
        .iter()
        .flat_map(|it| VisibleNames::from_json(&it.body).unwrap().topics);
    assert_eq!(names.collect::<Vec<_>>(), own);
    let of_group = Command::request(GET_HOLDINGS).with_ext("group", "G");
    assert_eq!(secured.pages(&of_group).await.len(), 1);
}
