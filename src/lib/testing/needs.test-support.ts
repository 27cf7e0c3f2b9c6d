/** The reasons for skipping a test, each with its remedy. TRIVET_ALLOWED_SKIPS refers to them by key. */
export const needs = {
  root: "needs root: run the tests with sudo",
  slow: "is slow: run sudo npm run test:slow",
  debianPackages: "needs Debian packages, which sudo npm run test:e2e installs",
  condaForge: "needs binaries from conda-forge: put micromamba on PATH (x86-64 only)",
  currentKubectl: "needs kubectl 1.32 or later: put kubectl or micromamba on PATH",
  address: "needs an IPv4 address other than loopback: connect the host to a network",
  externalTestdata: "needs other projects' test files: set TRIVET_EXTERNAL_TESTDATA (see testdata/README.md)",
  monitoringStack: "needs a chart and its images: set TRIVET_MONITORING_STACK (see testdata/README.md)",
} as const;
