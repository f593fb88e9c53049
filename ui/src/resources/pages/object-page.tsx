// One object: its state and its YAML, with the ways to edit and delete it.

import { Button } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link, getRouteApi } from '@tanstack/react-router';
import { useState } from 'react';
import { Allowed } from '../../api/permissions';
import { problemFromError } from '../../api/request';
import { CopyButton } from '../../components/command';
import { ClusterLink, ServiceLink, historySubject } from '../../components/links';
import { Loading, Note, Panel, ProblemNote } from '../../components/panel';
import { Prose } from '../../components/prose';
import { PageHeader } from '../../components/shell/shell';
import { clock } from '../../format';
import { StagedChanges } from '../../pages/traffic/staged';
import { ChangeDialog } from '../dialogs/change-dialog';
import { RevokeDialog } from '../dialogs/revoke-dialog';
import { type Document, definingCluster, desiredState, locationOf } from '../document';
import {
  DELETION_PROTECTION,
  isProtected,
  problemsOf,
  readOnlyReason,
  targetsOf,
} from '../document';
import { EditPage } from './edit-page';
import { YamlText } from '../editor/editor';
import { Breadcrumbs, ObjectState, TargetLinks, WithKind } from './frame';
import type { ResourceKind } from '../kinds';
import { POLL_MS } from '../limits';
import { getObject } from '../objects';
import { getIn } from '../value';
import { toYaml } from '../editor/yaml-text';

const route = getRouteApi('/resources/$kind/$name');

export function ObjectPage() {
  const { kind, name } = route.useParams();
  const { namespace } = route.useSearch();
  return (
    <WithKind key={`${kind}/${namespace}/${name}`} name={kind}>
      {(found) => <ObjectView kind={found} namespace={namespace} name={name} />}
    </WithKind>
  );
}

function ObjectView(props: { kind: ResourceKind; namespace?: string; name: string }) {
  const { kind, namespace, name } = props;
  const { act } = route.useSearch();
  const navigate = route.useNavigate();
  // The version that the user chose to delete. The dialog must not follow later ones.
  const [deleted, setDeleted] = useState<Document>();
  const { data, error } = useQuery({
    queryKey: ['object', kind.plural, namespace, name],
    queryFn: () => getObject(kind, { namespace, name }),
    refetchInterval: act === 'edit' || deleted ? false : POLL_MS,
    gcTime: 0,
  });
  const closeDialog = (isWritten: boolean) =>
    isWritten
      ? void navigate({ to: '/resources/$kind', params: { kind: kind.name }, search: {} })
      : setDeleted(undefined);
  const title = namespace ? `${namespace}/${name}` : name;
  const isEditing = act === 'edit' && data && kind.isWritable && !definingCluster(data);
  return (
    <>
      <Breadcrumbs kind={kind.name} />
      <PageHeader
        name={`${isEditing ? 'Edit ' : ''}${kind.name} ${title}`}
        title={
          <>
            <span className="wrap">
              {isEditing && 'Edit '}
              {namespace && <span className="dim">{namespace}/</span>}
              {name}
            </span>
            <span className="tag">{kind.name}</span>
          </>
        }
      >
        {data && !isEditing && !definingCluster(data) && (
          <Actions
            kind={kind}
            document={data}
            onEdit={() => void navigate({ search: { namespace, act: 'edit' } })}
            onDelete={() => setDeleted(data)}
          />
        )}
      </PageHeader>
      {error && <ProblemNote problem={problemFromError(error)} />}
      {!data && !error && <Loading label={title} rows={10} />}
      {!isEditing && (
        <StagedChanges
          filter={({ objects }) =>
            objects.some(
              (it) => it.kind === kind.name && it.namespace === namespace && it.name === name,
            )
          }
        />
      )}
      {data && !isEditing && <Details document={data} />}
      {isEditing && (
        <Allowed verb="write" kind={kind.name} location={locationOf(data)} action="edit it">
          <EditPage kind={kind} initial={data} isNew={false} />
        </Allowed>
      )}
      {deleted &&
        (kind.isWritable ? (
          <ChangeDialog kind={kind} change={{ before: deleted }} onClose={closeDialog} />
        ) : (
          <RevokeDialog document={deleted} onClose={closeDialog} />
        ))}
    </>
  );
}

function Actions(props: {
  kind: ResourceKind;
  document: Document;
  onEdit: () => void;
  onDelete: () => void;
}) {
  const { kind, document, onEdit, onDelete } = props;
  const where = { kind: kind.name, location: locationOf(document) };
  return (
    <div className="row">
      {kind.isWritable && (
        <Allowed verb="write" {...where} action="edit it">
          <Button onClick={onEdit}>Edit</Button>
        </Allowed>
      )}
      {kind.isDeletable && !isProtected(document) && (
        <Allowed verb="delete" {...where} fallback={null}>
          <Button variant="default" onClick={onDelete}>
            {kind.isWritable ? 'Delete…' : 'Revoke…'}
          </Button>
        </Allowed>
      )}
    </div>
  );
}

function Details({ document }: { document: Document }) {
  const text = toYaml(desiredState(document));
  const reason = readOnlyReason(document);
  const problems = problemsOf(document);
  const hasProblems = getIn(document, ['status', 'problems']) !== undefined;
  return (
    <>
      {reason && <Note level="idle" title={reason} />}
      {problems.length > 0 && (
        <Note level="degraded" title="Some of it does not take effect">
          {problems.map(({ field, detail, hint, code }, index) => (
            <p key={index}>
              {field && <code>{field}: </code>}
              <Prose text={hint ? `${detail}; ${hint}` : detail} />{' '}
              <span className="small dim">{code}</span>
            </p>
          ))}
        </Note>
      )}
      <div className="editor" data-form>
        <Panel title="Configuration" actions={<CopyButton text={text} what="the YAML" />} isFlush>
          <YamlText text={text} />
        </Panel>
        <div className="column">
          <Facts document={document} hasState={hasProblems} />
          {document.status != null && !hasProblems && (
            <Panel title="Status" isFlush>
              <YamlText text={toYaml(document.status)} />
            </Panel>
          )}
        </div>
      </div>
    </>
  );
}

function Facts({ document, hasState }: { document: Document; hasState: boolean }) {
  const { kind, metadata } = document;
  const { namespace, name, createdAt, resourceVersion } = metadata;
  const facts = {
    Status: hasState && <ObjectState document={document} />,
    'Applies to': targetsOf(document).length > 0 && <TargetLinks document={document} />,
    Traffic:
      (kind === 'Cluster' && <ClusterLink name={name} />) ||
      (kind === 'Service' && namespace && <ServiceLink namespace={namespace} name={name} />),
    Protected: isProtected(document) && (
      <>
        To delete it, first remove the annotation <code>{DELETION_PROTECTION}</code>.
      </>
    ),
    Created: createdAt && clock(createdAt),
    Revision: resourceVersion && <code>{resourceVersion}</code>,
    History: (
      <Link to="/changes" search={{ subject: historySubject({ kind, namespace, name }) }}>
        Who changed it, and why
      </Link>
    ),
  };
  return (
    <Panel title="About">
      <dl className="facts">
        {Object.entries(facts).flatMap(([term, content]) =>
          content ? [<dt key={term}>{term}</dt>, <dd key={`${term}:`}>{content}</dd>] : [],
        )}
      </dl>
    </Panel>
  );
}
