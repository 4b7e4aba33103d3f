import js from '@eslint/js';

/** @type {import('eslint').Linter.Config[]} */
export default [
  js.configs.recommended,
  {
    rules: {
      eqeqeq: 'error',
      'no-var': 'error',
      'prefer-const': 'error',
      // The type checker reports unknown names, and knows those of browsers, of Node.js and of the other scripts of a page.
      'no-undef': 'off',
    },
  },
  {
    // These scripts are concatenated, so that later ones use what is defined at the top level of earlier ones.
    files: ['crates/campaign/assets/*.js'],
    languageOptions: { sourceType: 'script' },
    rules: { 'no-unused-vars': ['error', { vars: 'local' }] },
  },
];
