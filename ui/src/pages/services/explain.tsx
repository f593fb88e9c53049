// The "Explain a request" panel: shows how the gateways' own routing code would handle a request.

import { Button, NativeSelect, TextInput } from '@mantine/core';
import { type FormEvent, useState } from 'react';
import { explain } from '../../api/actions';
import { ApiError, unreachable } from '../../api/request';
import type { Explanation, Problem, ServicePage } from '../../api/views';
import { HealthBadge } from '../../components/health-indicators';
import { Panel, ProblemNote } from '../../components/panel';
import { Prose } from '../../components/prose';

export function Explain({ page }: { page: ServicePage }) {
  const clusters = [
    ...new Set([
      ...page.failover.perCluster.map(({ from }) => from),
      ...page.virtualIps.map(({ cluster }) => cluster),
      ...page.row.clusters.map(({ name }) => name),
    ]),
  ];
  const callers = [
    ...new Set(page.callers.map(({ identity }) => identity).filter((identity) => identity != null)),
  ];
  const [form, setForm] = useState({ fromCluster: '', caller: '', method: 'GET', path: '/' });
  const [explanation, setExplanation] = useState<Explanation>();
  const [problem, setProblem] = useState<Problem>();
  const [isBusy, setBusy] = useState(false);
  const isHttp = page.row.ports.includes('http');
  const set = (change: Partial<typeof form>) => setForm((before) => ({ ...before, ...change }));

  const submit = async (event: FormEvent) => {
    event.preventDefault();
    setBusy(true);
    setProblem(undefined);
    try {
      setExplanation(
        await explain({
          fromCluster: form.fromCluster || clusters[0]!,
          service: `${page.row.namespace}/${page.row.name}`,
          caller: form.caller.trim() || null,
          method: isHttp ? form.method : null,
          path: isHttp ? form.path : null,
          headers: {},
        }),
      );
    } catch (error) {
      setExplanation(undefined);
      setProblem(error instanceof ApiError ? error.problem : unreachable());
    } finally {
      setBusy(false);
    }
  };

  return (
    <Panel title="Explain a request" note="simulated; nothing is sent">
      <form className="stack" style={{ gap: 12 }} onSubmit={(event) => void submit(event)}>
        <div className="form-grid">
          <NativeSelect
            label="From cluster"
            data={clusters}
            value={form.fromCluster || clusters[0]}
            onChange={(event) => set({ fromCluster: event.currentTarget.value })}
          />
          <TextInput
            label="Caller (SPIFFE ID)"
            placeholder="unknown caller"
            list="explain-callers"
            value={form.caller}
            onChange={(event) => set({ caller: event.currentTarget.value })}
            spellCheck={false}
          />
          <datalist id="explain-callers">
            {callers.map((caller) => (
              <option key={caller} value={caller} />
            ))}
          </datalist>
          {isHttp && (
            <NativeSelect
              label="Method"
              data={['GET', 'POST', 'PUT', 'PATCH', 'DELETE', 'HEAD', 'OPTIONS']}
              value={form.method}
              onChange={(event) => set({ method: event.currentTarget.value })}
            />
          )}
          {isHttp && (
            <TextInput
              label="Path"
              value={form.path}
              onChange={(event) => set({ path: event.currentTarget.value })}
              spellCheck={false}
            />
          )}
          <div>
            <Button
              type="submit"
              size="sm"
              variant="default"
              loading={isBusy}
              disabled={clusters.length === 0}
            >
              Explain
            </Button>
          </div>
        </div>
      </form>
      <div
        aria-live="polite"
        className="stack"
        style={{ marginTop: explanation || problem ? 12 : 0 }}
      >
        {problem && <ProblemNote problem={problem} />}
        {explanation && (
          <>
            <HealthBadge
              level={explanation.allowed ? 'healthy' : 'failing'}
              text={explanation.outcome}
            />
            <ol className="explain-steps">
              {explanation.steps.map((step, index) => (
                <li key={index}>
                  <span className="dim">{step.stage}</span>
                  <span className="wrap">
                    <Prose text={step.text} />
                  </span>
                </li>
              ))}
            </ol>
            <p className="small dim">
              {explanation.gateway != null
                ? `Evaluated by gateway ${explanation.gateway}`
                : 'Evaluated by the control plane: no gateway responded, so health is unknown'}
              , revision {explanation.revision}
            </p>
          </>
        )}
      </div>
    </Panel>
  );
}
