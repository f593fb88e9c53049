import { expect, test } from 'vitest';
import { initialWeights, withWeight } from './shift';

test('two backends share a whole, more have weights of their own', () => {
  expect(withWeight({ v1: 100, v3: 0 }, 'v3', 30)).toEqual({ v1: 70, v3: 30 });
  expect(withWeight({ v1: 10, v2: 10, v3: 10 }, 'v3', 30)).toEqual({ v1: 10, v2: 10, v3: 30 });
});

test('traffic is divided between the clusters that export the service, or between services', () => {
  const clusters = [
    { name: 'east', weight: 1, share: 0.1 },
    { name: 'west', weight: 9, share: 0.9 },
  ];
  const itself = [{ name: 'details', weight: 1, share: 1 }];
  expect(
    initialWeights('details', { backends: itself, clusters, byCluster: false, command: '' }),
  ).toEqual({
    services: { details: 100 },
    clusters: { east: 10, west: 90 },
  });
  expect(
    initialWeights('details', { backends: clusters, clusters, byCluster: true, command: '' }),
  ).toEqual({
    services: { details: 100 },
    clusters: { east: 10, west: 90 },
  });
});
