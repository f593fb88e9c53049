//! What the observed traffic costs. Each cluster pays for the bytes that it sends.

use rialto_control::state::State;
use rialto_control::traffic::to_thousandths;
use rialto_types::id::ClusterName;
use rialto_types::resource::cluster::Price;
use rialto_types::traffic::FlowRates;

/// Sets the cost of each flow whose prices are known. Does nothing if no cluster has prices.
pub fn add_costs(state: &State, flows: &mut [FlowRates]) {
    if state.clusters().any(|cluster| !cluster.spec.egress_prices.is_empty()) {
        flows.iter_mut().for_each(|flow| flow.cost_per_month = cost(state, flow));
    }
}

fn cost(state: &State, flow: &FlowRates) -> Option<f64> {
    let (from, to, rates) = (&flow.from, flow.to.as_ref()?, flow.rates.as_ref()?);
    let sent = rates.request_bytes_per_second;
    let requests = price(state, (from, to))?.per_month(sent);
    let responses = price(state, (to, from))?.per_month(rates.bytes_per_second - sent);
    Some(to_thousandths(requests + responses))
}

fn price(state: &State, (from, to): (&ClusterName, &ClusterName)) -> Option<Price> {
    if from == to {
        return Some(Price::FREE);
    }
    let (from, to) = (state.cluster(from)?.spec, state.cluster(to)?.spec);
    from.egress_prices.between(from.region.as_deref(), to.region.as_deref())
}
