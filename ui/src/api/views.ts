// Short aliases for the API's types, which are generated from api/openapi.json.

import type { components, operations } from '../api.gen';

type Schemas = components['schemas'];

export type Maybe<T> = T | null | undefined;

/** An object of a list, with the fields that the web UI reads. */
export interface StoredObject<Spec> {
  metadata: Schemas['Metadata'];
  spec: Spec;
  status?: unknown;
}
export interface Specs {
  ApiToken: Schemas['ApiTokenSpec'];
  Cluster: Schemas['ClusterSpec'];
  Host: Schemas['HostSpec'];
  RoleBinding: Schemas['RoleBindingSpec'];
  Tenant: Schemas['TenantSpec'];
  Workspace: Schemas['WorkspaceSpec'];
}

export type AccessMatrix = Schemas['AccessMatrix'];
export type CallAccess = Schemas['CallAccess'];
export type Grant = Schemas['GrantInfo'];
export type MatrixQuery = operations['getAccessMatrix']['parameters']['query'];
export type PermissionHolder = Schemas['PermissionHolder'];
export type RoleInfo = Schemas['RoleInfo'];
export type ServiceApi = Schemas['ServiceApi'];
export type TokenIssued = Schemas['ApiTokenIssued'];
export type TokenRequest = Schemas['ApiTokenRequest'];
export type Upgrade = Schemas['Upgrade'];
export type Verb = Schemas['Verb'];
export type WhoAmI = Schemas['WhoAmI'];

export type Attention = Schemas['Attention'];
export type Backend = Schemas['BackendView'];
export type ChangeLine = Schemas['ChangeLine'];
export type Changes = Schemas['Changes'];
export type ClusterCard = Schemas['ClusterCard'];
export type ClusterPage = Schemas['ClusterPage'];
export type Clusters = Schemas['Clusters'];
export type Contact = Schemas['Contact'];
export type Convergence = Schemas['Convergence'];
export type DrainResult = Schemas['DrainResult'];
export type EndpointList = Schemas['EndpointList'];
export type Explanation = Schemas['Explanation'];
export type FaultLine = Schemas['FaultLine'];
export type FaultRequest = Schemas['FaultRequest'];
export type FaultsChanged = Schemas['FaultsChanged'];
export type Finding = Schemas['Finding'];
export type Gap = Schemas['Gap'];
export type ComponentSummary = Schemas['PartLine'];
export type HostStatus = Schemas['HostStatus'];
export type JoinTokenIssued = Schemas['JoinTokenIssued'];
export type Level = Schemas['Level'];
export type Link = Schemas['Link'];
export type MapEdge = Schemas['MapEdge'];
export type MapNode = Schemas['MapNode'];
export type MapView = Schemas['MapView'];
export type MemberStatus = Schemas['MemberStatus'];
export type Check = Schemas['Check'];
export type Overview = Schemas['Overview'];
export type ProbableCause = Schemas['ProbableCause'];
export type Problem = Schemas['Problem'];
export type Proportions = Schemas['Proportions'];
export type Rates = Schemas['Rates'];
export type Ref = Schemas['Ref'];
export type Reverted = Schemas['Reverted'];
export type Rollout = Schemas['Rollout'];
export type Rollouts = Schemas['Rollouts'];
export type StagedChange = Schemas['StagedChange'];
export type StagedPlan = Schemas['StagedPlan'];
export type Series = Schemas['Series'];
export type ServicePage = Schemas['ServicePage'];
export type ServiceRow = Schemas['ServiceRow'];
export type Services = Schemas['Services'];
export type Session = Schemas['Session'];
export type Shifted = Schemas['Shifted'];
export type StatusLine = Schemas['StatusLine'];
export type RolloutAction = 'pause' | 'resume' | 'stop' | 'keep';
export type Topology = Schemas['Topology'];
export type Written = Schemas['Written'];
