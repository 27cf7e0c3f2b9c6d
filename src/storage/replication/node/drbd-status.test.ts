import assert from "node:assert/strict";
import { test } from "node:test";
import { parseDrbdStatus } from "./drbd-status.ts";

const header = "version: 8.4.11 (api:1/proto:86-101)\nsrcversion: 0123456789ABCDEF0123456 \n";
const counters = (outOfSyncKib: number): string =>
  `\n    ns:8 nr:0 dw:8 dr:0 al:1 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:${outOfSyncKib}\n`;

test("reads the role, the disks, the link and the suspension of a device", () => {
  for (const [line, expected] of [
    [
      "Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----",
      "Primary UpToDate Connected UpToDate false",
    ],
    [
      "WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C s---d-",
      "Primary UpToDate Connecting Unknown true",
    ],
    // The protocol is blank without a peer. The last flag is the activity log's, and does not mean frozen I/O.
    [
      "StandAlone ro:Primary/Unknown ds:UpToDate/DUnknown   r----s",
      "Primary UpToDate StandAlone Unknown false",
    ],
    [
      "Connected ro:Primary/Secondary ds:Diskless/UpToDate C r-----",
      "Primary Failed Connected UpToDate false",
    ],
    [
      "Connected ro:Secondary/Primary ds:UpToDate/Failed C r-----",
      "Secondary UpToDate Connected Failed false",
    ],
    [
      "WFBitMapT ro:Secondary/Primary ds:Outdated/UpToDate C r-----",
      "Secondary Inconsistent Syncing UpToDate false",
    ],
    [
      "VerifyS ro:Primary/Secondary ds:UpToDate/UpToDate C r-----",
      "Primary UpToDate Connected UpToDate false",
    ],
  ] as const) {
    const { role, disk, link, peerDisk, isFrozen } = parseDrbdStatus(
      `${header} 0: cs:${line}${counters(0)}`,
    ).devices.get(0)!;
    assert.equal([role, disk, link, peerDisk, isFrozen].join(" "), expected, line);
  }
});

test("skips progress bars and gaps, and lists unconfigured minors", () => {
  const { version, devices } = parseDrbdStatus(
    [
      header,
      " 0: cs:Unconfigured\n",
      ` 1: cs:SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate C r-----${counters(2 ** 33)}`,
      "\t[=>..................] sync'ed: 11.2% (8388608/9437184)M\n",
      "\tfinish: 9:00:00 speed: 1,024 (1,024) want: 2,048 K/sec\n\n",
      `255: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----${counters(0)}`,
    ].join(""),
  );
  assert.equal(version, "8.4.11");
  assert.deepEqual(
    [...devices].map(([minor, device]) => [minor, device?.outOfSyncBytes]),
    [
      [0, undefined],
      [1, 2 ** 43],
      [255, 0],
    ],
  );
});

test("reads the version of DRBD 9, which lists no devices", () => {
  const text = "version: 9.2.8 (api:2/proto:86-122)\nTransports (api:20): tcp (9.2.8)\n";
  assert.deepEqual(parseDrbdStatus(text), { version: "9.2.8", devices: new Map() });
});
