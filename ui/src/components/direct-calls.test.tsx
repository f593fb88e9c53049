import { render, screen } from '@testing-library/react';
import { expect, test } from 'vitest';
import { DirectCalls } from './direct-calls';

test('a cluster without a probe is not shown as closed', () => {
  const east = { state: 'Closed', reason: 'probed' } as const;
  const west = { state: 'Unknown', reason: 'no recent probe' } as const;
  render(<DirectCalls clusters={{ east, west }} />);
  expect(screen.getAllByText(/^Direct calls/).map((it) => it.textContent)).toEqual([
    'Direct calls in east are closed',
    'Direct calls in west may be open',
  ]);
});
