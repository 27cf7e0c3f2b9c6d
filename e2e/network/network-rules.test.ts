/** Runs the property tests of NetworkPolicy and Service rules against the kernel, in an empty network namespace. */
import { test } from "node:test";
import { must, skipUnlessRoot } from "../harness/harness.ts";

for (const kind of ["policies", "services"])
  test(
    `generated ${kind} never block the rules of others, and fail closed`,
    { skip: skipUnlessRoot },
    async () => {
      const script = `${import.meta.dirname}/rule-properties.ts`;
      await must("unshare", ["--net", process.execPath, script, kind], { timeoutMs: 600_000 });
    },
  );

test("each port of a large Service reaches its own endpoints", { skip: skipUnlessRoot }, async () => {
  await must("unshare", ["--net", process.execPath, `${import.meta.dirname}/large-services.ts`]);
});

test("a pod sends only from its own addresses", { skip: skipUnlessRoot }, async () => {
  await must("unshare", ["--net", "--mount", process.execPath, `${import.meta.dirname}/forged-sources.ts`]);
});
