import { cleanup, render, screen } from '@testing-library/react';
import { afterEach, expect, test, vi } from 'vitest';
import type { ServiceRow } from '../../api/views';
import { Addresses, Endpoints, StatefulService } from './service-endpoints';
import { Access } from './service-policies';

vi.mock('../../components/links', () => ({ RefLink: () => null, ClusterLink: () => null }));
vi.mock('../../api/permissions', () => ({ usePermissions: () => ({ can: () => false }) }));
afterEach(cleanup);

const row: ServiceRow = {
  namespace: 'books',
  name: 'db',
  level: 'healthy',
  text: '',
  ports: '5432/tcp',
  clusters: [],
};

test('a headless service lists its endpoints, and counts those that are left out', () => {
  const dnsName = 'db-0.east.db.books.svc.clusterset.local';
  const headless = { total: 3, endpoints: [{ cluster: 'east', dnsName, address: '10.0.0.1' }] };
  render(<Endpoints page={{ reasons: [], endpoints: [], headless }} at={0} />);
  expect(screen.getByText(dnsName).closest('tr')?.textContent).toContain('10.0.0.1');
  screen.getByText(/^2 more names are not shown/);
});

test('aliases and the external server are listed beside the name', () => {
  const names = { aliases: ['db.example.com'], externalHost: 'db.partner.example' };
  render(<Addresses page={{ row, dnsName: 'db', virtualIps: [], ...names }} />);
  const termOf = (text: string) => screen.getByText(text).closest('dd')?.previousSibling;
  expect(termOf('db.example.com')?.textContent).toBe('Alias');
  expect(termOf('db.partner.example')?.textContent).toBe('External server');
});

test('a stateful service shows the cluster of its callers and the virtual IPs of endpoints', () => {
  const endpoints = [{ name: 'db-0.west', ready: false, virtualIps: { east: ['246.0.0.7'] } }];
  const pinning = { cluster: 'west', local: ['vms'] };
  render(<StatefulService page={{ stateful: { pinning, endpoints } }} />);
  expect(screen.getByText(/Failover is disabled/).textContent).toContain(
    'Callers in vms use their own cluster, and all others use west.',
  );
  const line = screen.getByText('db-0.west').closest('tr')?.textContent;
  expect(line).toContain('not ready');
  expect(line).toContain('246.0.0.7 in east');
});

test('clusters with the same virtual IPs share a line', () => {
  const virtualIps = [
    { cluster: 'east', addresses: ['246.0.0.4'] },
    { cluster: 'vms', addresses: ['246.0.0.5'] },
    { cluster: 'west', addresses: ['246.0.0.4'] },
  ];
  render(<Addresses page={{ row, dnsName: 'db', virtualIps }} />);
  expect(screen.getByText('246.0.0.4').closest('dd')?.textContent).toContain('in east, west');
});

test('a policy in audit mode is marked, with the query that counts what it would deny', () => {
  const ref = { kind: 'AccessPolicy', namespace: 'books', name: 'trial' };
  const policies = [{ ref, action: 'ALLOW' as const, audit: true, rules: [] }];
  render(<Access page={{ row, access: { open: true, text: '', policies } }} />);
  screen.getByText('audit mode: not enforced');
  screen.getByText(/rialto_gateway_audit_denials_total\{service="books\/db"\}/);
});
