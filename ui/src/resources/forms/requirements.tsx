// The fields of an AccessPolicy that apply to every call of its services.

import { Switch } from '@mantine/core';
import { getIn, isRecord } from '../value';
import { Section, SelectField, TextField, WordsField, useForm } from './fields';

const AUTHORIZER = ['spec', 'authorizer'];
const SWITCHES = {
  requireCertificate: 'Require a certificate of workloads',
  forwardCaller: 'Tell the service who calls',
};

export function Requirements() {
  const { value, set } = useForm();
  const isAsked = isRecord(getIn(value, AUTHORIZER));
  return (
    <Section title="All calls" help="These apply whichever rule or policy allows a call.">
      {Object.entries(SWITCHES).map(([field, label]) => (
        <Switch
          key={field}
          label={label}
          checked={getIn(value, ['spec', field]) === true}
          onChange={(event) => set(['spec', field], event.currentTarget.checked || undefined)}
        />
      ))}
      <Switch
        label="Ask an external authorizer"
        checked={isAsked}
        onChange={() => set(AUTHORIZER, isAsked ? undefined : { service: '', protocol: 'HTTP' })}
      />
      {isAsked && (
        <>
          <div className="fields">
            <TextField path={[...AUTHORIZER, 'service']} label="Authorizer" help="NAMESPACE/NAME" />
            <TextField path={[...AUTHORIZER, 'port']} label="Port" isNumber />
            <SelectField path={[...AUTHORIZER, 'protocol']} label="Protocol" />
            <TextField path={[...AUTHORIZER, 'path']} label="Path prefix" />
          </div>
          <WordsField path={[...AUTHORIZER, 'allowedHeaders']} label="Headers that it gets" />
          <WordsField
            path={[...AUTHORIZER, 'allowedResponseHeaders']}
            label="Headers that it sets"
          />
          <WordsField path={[...AUTHORIZER, 'exceptPaths']} label="Paths without approval" />
        </>
      )}
    </Section>
  );
}
