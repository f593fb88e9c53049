import js from '@eslint/js';
import { defineConfig, globalIgnores } from 'eslint/config';
import typescript from 'typescript-eslint';

export default defineConfig(
  globalIgnores(['dist', 'dist-shots', 'src/api.gen.ts']),
  js.configs.recommended,
  typescript.configs.recommended,
  // The compiler checks both, in JavaScript too.
  { rules: { 'no-undef': 'off', '@typescript-eslint/no-unused-vars': 'off' } },
);
