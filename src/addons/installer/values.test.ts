import assert from "node:assert/strict";
import { test } from "node:test";
import { droppedKeys } from "./values.ts";

test("the keys that new values no longer set are named, without their values", () => {
  const file = (text: string) => ({ name: "values.yaml", content: btoa(text) });
  const before = {
    files: [file("image: {tag: a, policy: b}"), file("")],
    set: [String.raw`password=x\,y=z,hosts={a,b=c},size=1`],
  };
  assert.deepEqual(droppedKeys(before, { files: [file("size: 2")], set: ["image.tag=c"] }), [
    "image.policy",
    "password",
    "hosts",
  ]);
});
