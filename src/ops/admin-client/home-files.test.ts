import assert from "node:assert/strict";
import { test } from "node:test";
import { groupMemberNames } from "./home-files.ts";

test("a group's members include the users whose primary group it is", async () => {
  assert.ok((await groupMemberNames(["root"])).includes("root"));
  assert.deepEqual(await groupMemberNames(["no-such-group"]), []);
});
