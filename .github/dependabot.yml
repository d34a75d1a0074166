# Dependabot proposes updates of the actions and of the npm packages. The Dockerfile needs none: the tag of its
# base image follows Node.js 24 by itself.
version: 2

updates:
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ['*']

  # npm drops `"gypfile": false` from the entry of better-sqlite3 in package-lock.json. A test then fails in the
  # pull request, until you put the line back.
  - package-ecosystem: npm
    directories:
      - /
      - /test/client/adapters/suites
    schedule:
      interval: monthly
    # The wait gives the registry time to remove a malicious version.
    cooldown:
      default-days: 7
    groups:
      compatible:
        update-types: [minor, patch]
    ignore:
      # A new major version of Node.js also changes `engines`, the Dockerfile and the workflows.
      - dependency-name: node
        update-types: ['version-update:semver-major']
      - dependency-name: '@types/node'
        update-types: ['version-update:semver-major']
      # The adapter is tested with Keyv 5, and under the name keyv-6 with Keyv 6.
      - dependency-name: keyv
        update-types: ['version-update:semver-major']
