import assert from "node:assert/strict";
import { test } from "node:test";
import { invokingMember, memberName } from "./member-credentials.ts";

test("only a command that a group's sudo rule runs for a user is a member's", () => {
  const sudo = (SUDO_COMMAND: string, SUDO_UID = "1000") => invokingMember({ SUDO_COMMAND, SUDO_UID });
  assert.deepEqual(sudo("/etc/trivet-group TRIVET_DATA_DIR=/d config"), { group: "trivet", uid: 1000 });
  for (const other of [
    sudo("/usr/local/bin/trivet config"),
    sudo("/etc/trivet-group", "0"),
    invokingMember({}),
  ])
    assert.equal(other, undefined);
});

test("membership of another group grants nothing", async () => {
  assert.equal(await memberName({ group: "root", uid: 0 }), undefined);
});
