import react from '@vitejs/plugin-react';
import { defineConfig } from 'vitest/config';

export default defineConfig({
  plugins: [react()],
  // Relative to `<base>`, so that the web UI works behind a path prefix.
  base: './',
  // The control plane replaces this with its own nonce in every response.
  html: { cspNonce: '__RIALTO_NONCE__' },
  build: {
    target: 'es2022',
    assetsInlineLimit: 0,
    // One stylesheet: a chunk whose CSS failed to load would stay unstyled until a reload.
    cssCodeSplit: false,
    chunkSizeWarningLimit: 700,
    license: { fileName: 'licenses.md' },
  },
  test: {
    environment: 'happy-dom',
    include: ['src/**/*.test.{ts,tsx}', 'build/**/*.test.ts'],
    setupFiles: ['test/setup.ts'],
    // By default one core stays unused, which on two cores doubles the time.
    maxWorkers: '100%',
    testTimeout: 60_000,
    restoreMocks: true,
  },
});
