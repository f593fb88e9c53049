//! The machines of fleets: joining, forgetting and revoking them.

use rialto_types::fleet::FleetTable;
use rialto_types::id::{ClusterName, InstanceId, ResourceName, Timestamp};
use rialto_types::object::{Key, Kind, Metadata, Resource, Spec};
use rialto_types::resource::cluster::{JoinRole, JoinTokenSpec};
use rialto_types::resource::host::HostSpec;
use siphasher::sip::SipHasher24;

use super::{ApplyContext, ApplyError, Effect, Reference, State, Success};
use crate::limits;

/// Stands in for the token of a fleet's first agent once its machine is deleted.
pub(crate) const DELETED_TOKEN: &str = "deleted";

/// Host names repeat across fleets and in scaling groups, so a Host's name has a suffix.
pub fn host_name(id: &InstanceId, suffix: u32) -> InstanceId {
    format!("{:.54}-{suffix:08x}", id.as_str()).parse().expect("a label of at most 63 bytes")
}

/// The name of the Host on which an agent runs.
pub fn gateway_machine_name(cluster: &ClusterName, agent: &InstanceId) -> InstanceId {
    host_name(agent, SipHasher24::new().hash(format!("{cluster}/{agent}").as_bytes()) as u32)
}

fn host_key(name: &InstanceId) -> Key {
    Key { kind: Kind::Host, namespace: None, name: name.as_str().parse().expect("a label") }
}

fn instance_id(name: &ResourceName) -> InstanceId {
    name.as_str().parse().expect("a label")
}

impl State {
    pub fn host(&self, cluster: &ClusterName, name: &InstanceId) -> Option<&HostSpec> {
        self.host_spec(&host_key(name)).filter(|spec| spec.cluster == *cluster)
    }

    fn host_spec(&self, key: &Key) -> Option<&HostSpec> {
        let Spec::Host(spec) = &self.objects.get(key)?.spec else { return None };
        Some(spec)
    }

    pub fn hosts(&self, cluster: &ClusterName) -> impl Iterator<Item = (InstanceId, &HostSpec)> {
        self.referrers(&Reference::Cluster(cluster.clone())).filter_map(|resource| {
            let Spec::Host(spec) = &resource.spec else { return None };
            Some((instance_id(&resource.metadata.name), spec))
        })
    }

    pub fn gateway_machines(
        &self,
        cluster: &ClusterName,
    ) -> impl Iterator<Item = (InstanceId, &HostSpec)> {
        self.hosts(cluster).filter(|(_, spec)| spec.is_gateway_machine())
    }

    /// The table without its revision and digest.
    pub fn fleet_table(&self, cluster: &ClusterName, now: Timestamp) -> FleetTable {
        let mut table = FleetTable::default();
        for (name, spec) in self.hosts(cluster) {
            match &spec.grant {
                Some(grant) => drop(table.hosts.insert(name, grant.clone())),
                None => drop(table.gateway_machines.insert(name, spec.addresses)),
            }
        }
        let invites = |token: &JoinTokenSpec| token.role.grows_fleet() && now < token.expires_at;
        let mut referrers = self.referrers(&Reference::Cluster(cluster.clone()));
        table.is_open = self.hosts(cluster).next().is_some()
            || referrers.any(|it| matches!(&it.spec, Spec::JoinToken(token) if invites(token)));
        if table.is_open {
            table.external = self.external_services(cluster);
        }
        table
    }

    pub(super) fn check_fleet_token(
        &self,
        key: &Key,
        token: &JoinTokenSpec,
    ) -> Result<(), ApplyError> {
        let invalid = |field, reason| ApplyError::Field { key: key.clone(), field, reason };
        let record = token.cluster.as_ref().and_then(|cluster| self.clusters.get(cluster));
        if token.role.grows_fleet() && record.is_some_and(|it| it.virtual_ips.is_some()) {
            return Err(invalid("cluster".into(), "is a Kubernetes cluster; name a fleet".into()));
        }
        let Some(grant) = &token.hosts else { return Ok(()) };
        if token.role != JoinRole::Host {
            return Err(invalid("hosts".into(), "needs the role `host`".into()));
        }
        grant.check().map_err(|error| invalid(error.field, error.reason))
    }

    /// Adds the machine that redeems a token for hosts or for a standby agent.
    pub(super) fn admit_host(
        &mut self,
        (name, token): (&ResourceName, &JoinTokenSpec),
        instance: &InstanceId,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let cluster = token.cluster.clone().expect("checked when the token was created");
        let (host, grant) = match token.role == JoinRole::Host {
            true => (instance.clone(), Some(token.hosts.clone().unwrap_or_default())),
            false => (gateway_machine_name(&cluster, instance), None),
        };
        let replaced = self.host(&cluster, &host).cloned();
        let spec = HostSpec { cluster, token: Some(name.clone()), grant, addresses: None };
        let mut effect = self.put_host(&host, spec, at)?;
        replaced.inspect(|machine| self.fence_first_agent(machine));
        effect.summary = format!("redeemed JoinToken {name} for Host {host}");
        effect.success = Success::Redeemed(token.clone());
        Ok(effect)
    }

    /// An event and no change, so that a scaling group does not push others out of the history.
    pub(super) fn put_host(
        &mut self,
        name: &InstanceId,
        spec: HostSpec,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let (key, cluster) = (host_key(name), &spec.cluster);
        if !self.clusters.contains_key(cluster) {
            return Err(ApplyError::ClusterUnknown { cluster: cluster.clone() });
        }
        if let Some(known) = self.host_spec(&key) {
            if known.cluster != *cluster || known.grant.is_some() || spec.grant.is_some() {
                return Err(ApplyError::AlreadyExists { key });
            }
        } else {
            self.check_quota(Kind::Host)?;
            let (count, max) = match spec.is_gateway_machine() {
                true => (self.gateway_machines(cluster).count(), limits::GATEWAYS_PER_CLUSTER_MAX),
                false => (self.hosts(cluster).count(), limits::HOSTS_PER_FLEET_MAX),
            };
            if count >= max {
                return Err(ApplyError::Quota { kind: Kind::Host, max });
            }
        }
        let metadata = Metadata::new(None, key.name);
        let effect = self.write_object(Resource { metadata, spec: Spec::Host(spec) }, at);
        Ok(Effect { success: Success::Accepted, changes: Vec::new(), is_event: true, ..effect })
    }

    pub(super) fn forget_hosts(&mut self, cluster: &ClusterName, names: &[InstanceId]) -> Effect {
        let mut effect = Effect::new(Success::Accepted, String::new());
        for name in names {
            if self.host(cluster, name).is_some_and(|spec| !spec.is_gateway_machine()) {
                self.objects.remove(&host_key(name));
                effect.touched.insert(host_key(name));
            }
        }
        let names: Vec<&str> = effect.touched.iter().map(|key| key.name.as_str()).collect();
        let summary = format!("forgot hosts of {cluster}: {}", names.join(", "));
        Effect { summary, is_event: true, ..effect }
    }

    /// Removes the machine of the agent that a new one replaces.
    pub(super) fn remove_replaced_machine(&mut self, cluster: &ClusterName) -> Option<Key> {
        let token = &self.clusters.get(cluster)?.joined_by;
        let (name, _) = self.gateway_machines(cluster).find(|(_, spec)| spec.token == *token)?;
        self.objects.remove(&host_key(&name));
        Some(host_key(&name))
    }

    pub(super) fn revoke_host(
        &mut self,
        key: &Key,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let spec =
            self.host_spec(key).ok_or_else(|| ApplyError::NotFound { key: key.clone() })?.clone();
        let cluster = &spec.cluster;
        if spec.is_gateway_machine() {
            let remains =
                |(name, it): (_, &HostSpec)| host_key(&name) != *key && it.addresses.is_some();
            if !self.gateway_machines(cluster).any(remains) {
                let hint = "it is the last gateway machine; add another, or delete the cluster";
                return Err(ApplyError::InUse {
                    key: key.clone(),
                    by: vec![format!("Cluster {cluster}")],
                    hint,
                });
            }
            self.fence_first_agent(&spec);
            return Ok(self.remove_object(key));
        }
        let mut effect = self.remove_object(key);
        let token = spec.token.map(|name| Key { kind: Kind::JoinToken, namespace: None, name });
        if let Some(mut resource) = token.and_then(|token| self.objects.get(&token).cloned())
            && let Spec::JoinToken(token) = &mut resource.spec
            && at.proposed_at < token.expires_at
        {
            token.revoked.insert(0, instance_id(&key.name));
            token.revoked.truncate(limits::HOSTS_PER_FLEET_MAX);
            let name = &resource.metadata.name;
            effect.warnings.push(format!(
                "its token is still valid; if stolen, run `rialto delete jointoken {name}`"
            ));
            effect.touched.extend(self.write_object(resource, at).touched);
        }
        Ok(effect)
    }

    /// The cluster's record admits the first agent, and every agent if it has no token.
    fn fence_first_agent(&mut self, machine: &HostSpec) {
        if let Some(record) = self.clusters.get_mut(&machine.cluster)
            && (record.joined_by.is_none() || record.joined_by == machine.token)
        {
            record.joined_by = DELETED_TOKEN.parse().ok();
        }
    }
}
