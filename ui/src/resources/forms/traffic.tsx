// Forms for the objects that configure a service: its export, routes and policies.

import { Switch } from '@mantine/core';
import { useState } from 'react';
import { views } from '../../api/paths';
import type { ServicePage } from '../../api/views';
import { share } from '../../format';
import { useView } from '../../live/live';
import { SERVICE_REF } from '../document';
import { useNames, useServiceNames } from '../suggestions';
import { type Path, getIn, isRecord, listAt, textAt } from '../value';
import { ListField, Section, SelectField, TextField, WordsField, useForm } from './fields';
import { Requirements } from './requirements';

const BLANK_REF = { ...SERVICE_REF, name: '' };

function useServices(): string[] {
  return useServiceNames(textAt(useForm().value, ['metadata', 'namespace']));
}

function Targets({ field }: { field: 'parentRefs' | 'targetRefs' }) {
  const services = useServices();
  return (
    <Section title="Applies to">
      <ListField path={['spec', field]} noun="service" blank={BLANK_REF}>
        {(ref) => <TextField path={[...ref, 'name']} label="Service" options={services} />}
      </ListField>
    </Section>
  );
}

export function ExportForm() {
  return (
    <WordsField
      path={['spec', 'clusters']}
      label="Exporting clusters"
      matchAll="Export from every cluster"
      placeholder="Every cluster that has the service"
      options={useNames('Cluster')}
    />
  );
}

/** For every kind of route. Only HTTP and gRPC rules have matches. */
export function RouteForm() {
  const { schema } = useForm();
  const hasMatches = schema.fieldsAt(['spec', 'rules', 0]).some(({ name }) => name === 'matches');
  return (
    <>
      <Targets field="parentRefs" />
      <Section
        title="Rules"
        help={hasMatches ? 'A request takes the rule with the most specific match.' : undefined}
      >
        <ListField
          path={['spec', 'rules']}
          noun="rule"
          blank={{ backendRefs: [BLANK_REF] }}
          isOrdered
          isBoxed
        >
          {(rule) => (
            <>
              {hasMatches && <Matches path={[...rule, 'matches']} />}
              <Backends path={[...rule, 'backendRefs']} />
            </>
          )}
        </ListField>
      </Section>
    </>
  );
}

function Matches({ path }: { path: Path }) {
  const { value, schema } = useForm();
  const hasPath = schema.fieldsAt([...path, 0]).some(({ name }) => name === 'path');
  const help = getIn(value, path) == null ? 'Every request.' : 'Any one match is enough.';
  return (
    <Section title="Requests" help={help}>
      <ListField
        path={path}
        noun="match"
        matchAll="Match every request"
        blank={{ headers: [{ name: '', value: '' }] }}
        isBoxed
      >
        {(match) => (
          <>
            <div className="fields">
              {hasPath ? <PathMatch path={[...match, 'path']} /> : <MethodMatch match={match} />}
              {hasPath && (
                <TextField path={[...match, 'method']} label="Method" placeholder="Any" />
              )}
            </div>
            {listAt(value, [...match, 'queryParams']).length > 0 && (
              <p className="small dim">It also matches query parameters, which the YAML shows.</p>
            )}
            <ListField
              path={[...match, 'headers']}
              noun="header"
              matchAll="Match any headers"
              blank={{ name: '', value: '' }}
            >
              {(header) => (
                <>
                  <TextField path={[...header, 'name']} label="Header" placeholder="x-canary" />
                  <SelectField
                    path={[...header, 'type']}
                    label="Comparison"
                    placeholder="Default"
                  />
                  <TextField path={[...header, 'value']} label="Value" />
                </>
              )}
            </ListField>
          </>
        )}
      </ListField>
    </Section>
  );
}

function PathMatch({ path }: { path: Path }) {
  const hasValue = textAt(useForm().value, [...path, 'value']) !== '';
  return (
    <>
      <TextField path={[...path, 'value']} clears={path} label="Path" placeholder="Any path" />
      {hasValue && <SelectField path={[...path, 'type']} label="Path type" placeholder="Default" />}
    </>
  );
}

function MethodMatch({ match }: { match: Path }) {
  return (
    <>
      <TextField path={[...match, 'method', 'service']} label="gRPC service" placeholder="Any" />
      <TextField path={[...match, 'method', 'method']} label="gRPC method" placeholder="Any" />
    </>
  );
}

function Backends({ path }: { path: Path }) {
  const services = useServices();
  const clusters = useNames('Cluster');
  const weights = listAt(useForm().value, path).map((it) => Number(textAt(it, ['weight']) || 1));
  const total = weights.reduce((sum, weight) => sum + weight, 0);
  return (
    <Section title="Backends">
      <ListField path={path} noun="backend" blank={BLANK_REF}>
        {(backend, index) => (
          <>
            <TextField path={[...backend, 'name']} label="Backend" options={services} />
            <TextField
              path={[...backend, 'weight']}
              label="Weight"
              placeholder="1"
              help={total > 0 ? `${share((weights[index] ?? 0) / total)} of the rule` : undefined}
              isNumber
            />
            <TextField
              path={[...backend, 'cluster']}
              label="Preferred cluster"
              placeholder="Any"
              options={clusters}
            />
          </>
        )}
      </ListField>
    </Section>
  );
}

/** The identities that call the policy's first service now. */
function useObservedCallers(): string[] {
  const { value } = useForm();
  const namespace = textAt(value, ['metadata', 'namespace']);
  const name = textAt(value, ['spec', 'targetRefs', 0, 'name']);
  const exists = useServices().includes(name);
  const { data, isPrevious } = useView<ServicePage>(
    exists ? views.service(namespace, name) : undefined,
  );
  const callers = isPrevious ? [] : (data?.callers ?? []);
  return [...new Set(callers.flatMap(({ identity }) => identity ?? []))].sort();
}

export function AccessPolicyForm() {
  const { schema } = useForm();
  const hasMode = schema.valuesAt(['spec', 'mode']).length > 0;
  return (
    <>
      <Targets field="targetRefs" />
      <div className="fields">
        <SelectField
          path={['spec', 'action']}
          label="Action"
          help="With an ALLOW policy, calls that match no rule are denied."
        />
        {hasMode && (
          <SelectField
            path={['spec', 'mode']}
            label="Mode"
            placeholder="Default"
            help="In audit mode, the policy only counts and logs what it would deny."
          />
        )}
      </div>
      <TokenIssuer />
      <Requirements />
      <Section title="Rules" help="The policy matches a call if any rule matches.">
        <ListField path={['spec', 'rules']} noun="rule" blank={{ from: [{}] }} isBoxed>
          {(rule) => <AccessRule rule={rule} />}
        </ListField>
      </Section>
    </>
  );
}

const JWT = ['spec', 'jwt'];
const NO_AUDIENCE = [...JWT, 'allowMissingAudience'];

function TokenIssuer() {
  const { value, set } = useForm();
  const isRequired = isRecord(getIn(value, JWT));
  return (
    <Section title="End users">
      <Switch
        label="Check a JSON Web Token"
        checked={isRequired}
        onChange={() => set(JWT, isRequired ? undefined : { issuer: '', audiences: [''] })}
      />
      {isRequired && (
        <>
          <div className="fields">
            <TextField path={[...JWT, 'issuer']} label="Issuer" />
            <TextField path={[...JWT, 'jwksUri']} label="Key set URL" />
            <TextField path={[...JWT, 'jwks']} label="Key set" help="JSON, instead of a URL." />
          </div>
          <ListField path={[...JWT, 'audiences']} noun="audience" blank="">
            {(path, index) => <TextField path={path} label={`Audience ${index + 1}`} />}
          </ListField>
          <Switch
            label="Accept tokens without an audience"
            checked={getIn(value, NO_AUDIENCE) === true}
            onChange={(event) => set(NO_AUDIENCE, event.currentTarget.checked || undefined)}
          />
          <TextField path={[...JWT, 'cookie']} label="Cookie" help="It may carry the token too." />
          <ListField
            path={[...JWT, 'claimsToHeaders']}
            noun="header"
            blank={{ claim: '', header: '' }}
          >
            {(path) => (
              <div className="fields">
                <TextField path={[...path, 'claim']} label="Copy the claim" />
                <TextField path={[...path, 'header']} label="To the header" />
              </div>
            )}
          </ListField>
        </>
      )}
    </Section>
  );
}

/** Each value has its own field, because it may contain spaces and commas. */
function Claims({ path }: { path: Path }) {
  const { value } = useForm();
  const isAbsent = getIn(value, path) == null;
  if (isAbsent && !isRecord(getIn(value, JWT))) return null;
  return (
    <Section title="Claims" help={isAbsent ? 'Every valid token.' : 'Every claim must match.'}>
      <ListField
        path={path}
        noun="claim"
        matchAll="Match every valid token"
        blank={{ name: '', values: [''] }}
        isBoxed
      >
        {(claim) => (
          <>
            <TextField path={[...claim, 'name']} label="Claim" placeholder="scope" />
            <ListField path={[...claim, 'values']} noun="value" blank="">
              {(item, index) => <TextField path={item} label={`Value ${index + 1}`} />}
            </ListField>
          </>
        )}
      </ListField>
    </Section>
  );
}

const EVERYBODY = { everybody: true };

function Caller({ path }: { path: Path }) {
  const { value, set } = useForm();
  const callers = useObservedCallers();
  const workspaces = useNames('Workspace');
  const clusters = useNames('Cluster');
  const isEverybody = getIn(value, [...path, 'everybody']) === true;
  return (
    <>
      <div className="fields-wide">
        <Switch
          label="Everybody, including outside clients"
          checked={isEverybody}
          onChange={() => set(path, isEverybody ? {} : EVERYBODY)}
        />
      </div>
      {!isEverybody && (
        <>
          <div className="fields-wide">
            <WordsField
              path={[...path, 'identities']}
              label="Identities"
              placeholder="Any"
              help="Such as spiffe://*/ns/NAMESPACE/sa/NAME"
              matchAll="Match any identity"
              options={callers}
            />
          </div>
          <WordsField
            path={[...path, 'workspaces']}
            label="Workspaces"
            placeholder="Any"
            matchAll="Match any workspace"
            options={workspaces}
          />
          <WordsField
            path={[...path, 'clusters']}
            label="Clusters"
            placeholder="Any"
            matchAll="Match any cluster"
            options={clusters}
          />
        </>
      )}
    </>
  );
}

function AccessRule({ rule }: { rule: Path }) {
  const { value } = useForm();
  const isAbsent = (field: string) => getIn(value, [...rule, field]) == null;
  return (
    <>
      <Section
        title="Callers"
        help={isAbsent('from') ? 'Every caller.' : 'Every field that is set must match.'}
      >
        <ListField
          path={[...rule, 'from']}
          noun="caller"
          blank={{}}
          matchAll="Match everybody"
          all={[EVERYBODY]}
        >
          {(from) => <Caller path={from} />}
        </ListField>
      </Section>
      <Section title="Operations" help={isAbsent('to') ? 'Every method and path.' : undefined}>
        <ListField
          path={[...rule, 'to']}
          noun="operation"
          blank={{}}
          matchAll="Match every operation"
        >
          {(to) => (
            <>
              <WordsField
                path={[...to, 'methods']}
                label="Methods"
                placeholder="Any"
                help="Such as GET, HEAD"
                matchAll="Match any method"
              />
              <WordsField
                path={[...to, 'paths']}
                label="Paths"
                placeholder="Any"
                help="Such as /reviews/*"
                matchAll="Match any path"
              />
            </>
          )}
        </ListField>
      </Section>
      <Claims path={[...rule, 'claims']} />
    </>
  );
}

export function FailoverPolicyForm() {
  const clusters = useNames('Cluster');
  const { value, set } = useForm();
  const isCheapest = getIn(value, ['spec', 'order']) === 'Cheapest';
  return (
    <>
      <Targets field="targetRefs" />
      <Section
        title="Failover order"
        help="The caller’s own cluster always comes first. Clusters that are not listed come last."
      >
        <Switch
          label="Cheapest first, by the clusters’ prices"
          checked={isCheapest}
          onChange={() => set(['spec', 'order'], isCheapest ? undefined : 'Cheapest')}
        />
        {!isCheapest && (
          <ListField path={['spec', 'order']} noun="cluster" blank="" isOrdered>
            {(path, index) => (
              <TextField path={path} label={`Choice ${index + 1}`} options={clusters} />
            )}
          </ListField>
        )}
      </Section>
      <Section title="Boundary" help="Calls fail rather than go anywhere else.">
        <WordsField
          path={['spec', 'only']}
          label="Only these clusters"
          placeholder="Any cluster"
          options={clusters}
          matchAll="Allow any cluster"
        />
        <Switch
          label="Stay in the caller’s region"
          checked={getIn(value, ['spec', 'sameRegion']) === true}
          onChange={(event) =>
            set(['spec', 'sameRegion'], event.currentTarget.checked || undefined)
          }
        />
      </Section>
      <ClusterWeights clusters={clusters} />
    </>
  );
}

function ClusterWeights({ clusters }: { clusters: string[] }) {
  const path = ['spec', 'weights'];
  const weighted = Object.keys(getIn(useForm().value, path) ?? {});
  // A cluster that is not listed keeps its field while that is empty.
  const [initial] = useState(weighted);
  const names = [...new Set([...clusters, ...initial, ...weighted])].sort();
  return (
    <Section
      title="Weights"
      help="With weights, the calls from every cluster are divided between these clusters."
    >
      <div className="fields">
        {names.map((name) => (
          <TextField key={name} path={[...path, name]} label={`Weight of ${name}`} isNumber />
        ))}
      </div>
    </Section>
  );
}

export function TrafficPolicyForm() {
  const breaker = (field: string, label: string, placeholder: string) => (
    <TextField path={['spec', 'breaker', field]} {...{ label, placeholder }} isNumber />
  );
  return (
    <>
      <Targets field="targetRefs" />
      <Section title="Rate limits" help="A call must pass all of them.">
        <ListField path={['spec', 'limits']} noun="rate limit" blank={{ requests: 100 }}>
          {(limit) => (
            <>
              <TextField path={[...limit, 'requests']} label="Requests" isNumber />
              <TextField path={[...limit, 'per']} label="Per" placeholder="1s" />
              <TextField path={[...limit, 'burst']} label="Burst" isNumber />
              <SelectField path={[...limit, 'each']} label="For each" placeholder="All together" />
              <LimitHeader limit={limit} />
              <OtherLimitFields limit={limit} />
            </>
          )}
        </ListField>
      </Section>
      <Section title="Circuit breaker" help="Calls over these maximums are rejected at once.">
        <div className="fields">
          {breaker('maxRequests', 'Concurrent requests', 'Unlimited')}
          {breaker('maxPending', 'Queued requests', 'None')}
          {breaker('maxConnections', 'TCP connections', 'Unlimited')}
        </div>
      </Section>
    </>
  );
}

/** Names the fields of a limit that the form does not show, because they change its meaning. */
function OtherLimitFields({ limit }: { limit: Path }) {
  const fields = Object.keys(getIn(useForm().value, limit) ?? {});
  const others = fields.filter(
    (name) => !['requests', 'per', 'burst', 'each', 'header'].includes(name),
  );
  return (
    others.length > 0 && (
      <p className="small dim">It also sets {others.join(', ')}, which the YAML shows.</p>
    )
  );
}

function LimitHeader({ limit }: { limit: Path }) {
  const { value } = useForm();
  const path = [...limit, 'header'];
  const isUsed = textAt(value, [...limit, 'each']) === 'Header' || textAt(value, path) !== '';
  return isUsed && <TextField path={path} label="Header" />;
}
