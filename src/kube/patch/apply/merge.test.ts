import assert from "node:assert/strict";
import { test } from "node:test";
import type { Schema } from "#kube/kinds/schema.ts";
import { findSchema } from "#kube/kinds/schemas.ts";
import { mergeConfig } from "./merge.ts";

const set: Schema = { type: "array", items: { type: "string" }, "x-kubernetes-list-type": "set" };

for (const [title, live, applied, expected] of [
  ["a new element goes before the shared element that follows it", "axb", "anb", "axnb"],
  ["trailing new elements go to the end", "ax", "an", "axn"],
  ["shared elements take the applied order", "axby", "ba", "xbya"],
  ["duplicates that are not applied stay", "xax", "a", "xax"],
  ["applied duplicates collapse", "axay", "an", "axny"],
] as const)
  test(`list order: ${title}`, () => {
    assert.deepEqual(mergeConfig(live.split(""), applied.split(""), set, findSchema), expected.split(""));
  });
