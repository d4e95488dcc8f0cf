//! Which controllers rule a cluster, as its brokers say: nobody has to name them.

use std::collections::BTreeSet;

use rmq_types::ClusterName;

use super::Controllers;
use crate::{AdminClient, AskError, ConfigMap, TargetError};

const ENABLED: &str = "enableControllerMode";
const ADDRESSES: &str = "controllerAddr";

impl AdminClient {
    /// The controllers that the brokers of one cluster, or of all, were given. `None`: every broker
    /// that answers works without.
    pub async fn find_controllers(
        &self,
        cluster: Option<&ClusterName>,
    ) -> Result<Option<Controllers>, TargetError> {
        let (_, info) = self.cluster_info().await?;
        let groups = info.broker_addr_table.into_values();
        let groups = groups.filter(|data| cluster.is_none_or(|name| name.as_str() == data.cluster));
        let members = groups.flat_map(|data| data.broker_addrs.into_values());
        let found = self.controllers_of(members.collect()).await;
        Ok((!found.is_empty()).then(|| self.controllers_at(&found)))
    }

    /// The controllers that the brokers at these addresses name, each once.
    pub(crate) async fn controllers_of(&self, brokers: Vec<String>) -> Vec<String> {
        let mut round = self
            .asker()
            .at_once(&brokers, |addr| self.broker_config(addr));
        let mut configs = Vec::new();
        while let Some((_, config)) = round.next().await {
            if !addresses_in(std::slice::from_ref(&config)).is_empty() {
                round.have_enough();
            }
            configs.push(config);
        }
        addresses_in(&configs)
    }
}

fn addresses_in(configs: &[Result<ConfigMap, AskError>]) -> Vec<String> {
    let ruled = configs
        .iter()
        .flatten()
        .filter(|config| config.get(ENABLED).is_some_and(|value| value == "true"));
    let texts = ruled.filter_map(|config| config.get(ADDRESSES));
    let each: BTreeSet<String> = texts.flat_map(|text| split_addresses(text)).collect();
    each.into_iter().collect()
}

/// The addresses in a list of controllers, which `;` or `,` separate.
#[must_use]
pub fn split_addresses(text: &str) -> Vec<String> {
    let parts = text.split([';', ',']).map(str::trim);
    parts
        .filter(|part| !part.is_empty())
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controllers_are_taken_from_brokers_that_are_ruled_by_some() {
        let config = |enabled: &str, addresses: &str| {
            Ok(ConfigMap::from([
                (ENABLED.to_owned(), enabled.to_owned()),
                (ADDRESSES.to_owned(), addresses.to_owned()),
            ]))
        };
        let dead = Err(AskError::NoMaster {
            broker: "a".to_owned(),
        });
        let configs = [config("true", "b:2; a:1,b:2"), dead, config("false", "c:3")];
        assert_eq!(addresses_in(&configs), ["a:1", "b:2"]);
    }
}
