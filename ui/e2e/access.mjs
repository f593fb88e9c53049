// Browser tests of roles against the mock API: what each user is offered, teams and API tokens.

import { accessible, expect, fitsScreen, shot } from './checks.mjs';

/**
 * @param {(code: string, path: string, width?: number) => Promise<import('playwright-core').Page>} openAs
 * @returns {[string, () => Promise<void>][]}
 */
export const accessChecks = (openAs) => [
  [
    'a_viewer_is_offered_no_action_and_learns_who_could_grant_it',
    async () => {
      const on = await openAs('viewer', '/services/books/reviews?act=shift&tab=policies');
      await on.getByRole('region', { name: 'Traffic policy' }).getByText('at most 64').waitFor();
      await on.getByRole('tab', { name: 'Overview' }).click();
      await on.getByRole('region', { name: 'Rollout' }).waitFor();
      const actions = on.getByRole('button', { name: /^(Shift|Inject|Pause|Roll back|Configure)/ });
      expect((await actions.count()) === 0, `offered: ${await actions.allTextContents()}`);
      await on.getByRole('button', { name: 'Who can let me change its traffic?' }).click();
      await on.getByRole('dialog').getByText('user:pat@example.com').waitFor();
      await accessible(on, 'who could grant it');
      expect(
        (await on.getByRole('link', { name: 'API tokens' }).count()) === 0,
        'tokens are offered',
      );
      await on.goto(new URL('/tokens', on.url()).href);
      await on.getByRole('heading', { name: /do not include “API tokens”/ }).waitFor();
    },
  ],
  [
    'a_service_owner_operates_only_the_services_of_the_team',
    async () => {
      const on = await openAs('owner', '/services/books/reviews');
      await on.getByRole('button', { name: 'Shift traffic…' }).waitFor();
      for (const [path, action] of /** @type {const} */ ([
        ['/services/tools/mailer', 'change its traffic'],
        ['/clusters/east', 'drain it'],
      ])) {
        await on.goto(new URL(path, on.url()).href);
        await on.getByRole('button', { name: `Who can let me ${action}?` }).waitFor();
      }
    },
  ],
  [
    'a_late_answer_to_who_can_pushes_nothing_down',
    async () => {
      const on = await openAs('any', '/tokens');
      /** @type {Promise<import('playwright-core').Route>} */
      const held = new Promise((hold) => void on.route('**/auth/who-can?*', hold));
      await on.getByRole('link', { name: 'Teams' }).click();
      // The list of kinds comes from the roles, so those have arrived.
      await on.locator('option[value=Workspace]').waitFor({ state: 'attached' });
      const roles = on.getByRole('heading', { name: 'Roles', exact: true });
      expect((await roles.count()) === 0, 'the roles are shown below a panel that will grow');
      await (await held).continue();
      await roles.waitFor();
    },
  ],
  [
    'a_user_without_a_role_learns_who_to_ask',
    async () => {
      const on = await openAs('newcomer', '/services', 390);
      await on.getByRole('heading', { name: /no role yet/ }).waitFor();
      await on.getByText('group:platform').waitFor();
      await on.getByText('interns').waitFor();
      await shot(on, 'no-role');
      await fitsScreen(on, 'the page of a user without a role');
      await accessible(on, 'the page of a user without a role');
    },
  ],
  [
    'a_token_is_shown_once_and_revoked',
    async () => {
      const on = await openAs('any', '/tokens');
      await on.getByRole('button', { name: 'New token…' }).click();
      await on.getByLabel('Name').fill('nightly');
      await on.getByLabel('Role').selectOption('service-owner');
      await on
        .getByText('create nightly --role service-owner --scope workspace:bookstore')
        .waitFor();
      await accessible(on, 'a new token');
      await on.getByRole('button', { name: 'Create token' }).click();
      await on.getByText('mock-secret-of-nightly').waitFor();
      await on.getByRole('button', { name: 'Done' }).click();
      await on.getByRole('button', { name: 'Revoke nightly…' }).click();
      expect(!(await on.content()).includes('mock-secret'), 'the secret is still in the page');
      await on.getByRole('dialog').getByRole('button', { name: 'Revoke' }).click();
      await on.getByRole('row', { name: /nightly/ }).waitFor({ state: 'detached' });
    },
  ],
  [
    'arrows_walk_the_access_matrix_and_each_cell_has_its_reason',
    async () => {
      const on = await openAs('any', '/access');
      await on.getByRole('button', { name: 'bookstore to books/storefront: Allowed' }).focus();
      for (const key of ['ArrowDown', 'ArrowRight', 'ArrowRight']) await on.keyboard.press(key);
      await on.getByRole('region', { name: 'Why' }).getByText('allows only GET').waitFor();
      expect((await on.locator('.matrix-cell[tabindex="0"]').count()) === 1, 'several tab stops');
    },
  ],
  [
    'on_a_phone_the_other_pages_open_from_a_menu',
    async () => {
      const on = await openAs('any', '/', 390);
      await on.getByRole('button', { name: 'More', exact: true }).click();
      await on.getByRole('link', { name: 'Teams' }).click();
      await on.getByRole('region', { name: 'Tenant retail' }).getByText('group:books').waitFor();
      expect(!(await on.getByRole('link', { name: 'Teams' }).isVisible()), 'the menu stays open');
    },
  ],
  [
    'the_loss_of_a_cluster_is_rehearsed',
    async () => {
      const on = await openAs('viewer', '/clusters/east');
      await on.getByRole('button', { name: 'Rehearse an outage…' }).click();
      await on
        .getByRole('dialog')
        .getByRole('row', { name: /books\/details/ })
        .waitFor();
      await shot(on, 'rehearsal');
      await accessible(on, 'a rehearsal');
    },
  ],
];
