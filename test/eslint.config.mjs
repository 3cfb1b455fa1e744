// The rules for the status page's scripts. lint.sh copies this file to where the packages are installed.
import js from '@eslint/js';
import globals from 'globals';

export default [js.configs.recommended, {languageOptions: {globals: globals.browser}}];
