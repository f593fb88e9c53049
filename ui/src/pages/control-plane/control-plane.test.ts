import { expect, test } from 'vitest';
import type { MemberStatus } from '../../api/views';
import { quorum } from './control-plane';

const node = (role: MemberStatus['role'], state: MemberStatus['state'] = 'Connected') => ({
  id: role,
  address: '',
  role,
  state,
});
const [leader, follower, lost] = [node('leader'), node('follower'), node('unknown', 'Silent')];

test('the quorum counts voting nodes, and needs a leader', () => {
  expect(quorum([leader, follower, follower, node('learner')])).toEqual({
    level: 'healthy',
    text: '3 of 3 voting nodes connected; 1 can fail without losing the quorum',
  });
  expect(quorum([leader, follower, lost])).toEqual({
    level: 'degraded',
    text: '2 of 3 voting nodes connected; losing one would stop all changes',
  });
  expect(quorum([leader, lost, lost]).level).toBe('failing');
  expect(quorum([follower, follower, follower]).level).toBe('failing');
});
