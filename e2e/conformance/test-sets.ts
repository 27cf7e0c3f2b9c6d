/** Defines the sets of upstream's end-to-end tests that `npm run conformance -- --set` selects. */
import type { ClusterSetup } from "./cluster.ts";

export interface TestSet extends ClusterSetup {
  /** A Ginkgo label filter. */
  labels: string;
  /** A regular expression that the names must match, for tests that no label identifies. */
  focus?: string;
  /** Regular expressions for the names of tests that no label excludes. */
  skip?: string[];
  /** Flags of `e2e.test`. Paths must be absolute. */
  suiteFlags?: string[];
}

const defaultGates = "!Alpha && !Feature: containsAny OffByDefault";

export const testSets = {
  conformance: { labels: "Conformance" },
  parallel: { labels: "Conformance && !Serial" },
  extended: {
    // A `Feature` label marks a test that needs special setup, such as a cloud, an add-on or a feature gate.
    labels:
      "!Conformance && Feature: isEmpty && !Alpha && !Serial && !Slow && !Disruptive && !Flaky && !sig-windows",
    skip: [
      // The storage driver matrix has thousands of tests, and the CSI mock needs the images of the CSI sidecars.
      "\\[Driver:|CSI Mock|MutableCSINodeAllocatableCount",
      // Reads metrics that compare kube-apiserver's two implementations of validation. Trivet has one.
      "should enable checking invariant metrics",
    ],
  },
  hpa: { labels: `Feature: containsAny HPA && ${defaultGates}`, addons: ["metrics"] },
  dra: { labels: `DRA && !Conformance && ${defaultGates}` },
  scheduling: { labels: `sig-scheduling && Serial && !Conformance && ${defaultGates}` },
  all: { labels: "" },
} satisfies Record<string, TestSet>;

export type SetName = keyof typeof testSets;
