import assert from "node:assert/strict";
import { test } from "node:test";
import { credentialsFor } from "./keyring.ts";

const secret = (content: unknown, key = ".dockerconfigjson") => ({
  metadata: {},
  data: { [key]: btoa(JSON.stringify(content)) },
});
const login = (username: string) => ({ username, password: "p:w" });

test("matches registry keys against image names", () => {
  const hub = ["busybox", "team/app:1", "docker.io/team/app", "index.docker.io/team/app"];
  const cases: [server: string, matching: string[], nonMatching: string[]][] = [
    [
      "ghcr.io",
      ["ghcr.io/a/b:1", `ghcr.io/a@sha256:${"0".repeat(64)}`],
      ["ghcr.io.example/a", "ghcr.io:443/a", "a/ghcr.io", "ghcr.io"],
    ],
    ["https://index.docker.io/v1/", hub, ["ghcr.io/a", "localhost/a", "Acme/app"]],
    ["docker.io", hub, ["a.docker.io/b", "Acme/app"]],
    ["Acme", ["Acme/app:1"], ["acme/app:1"]],
    ["docker.io/library", ["busybox:1"], ["team/app"]],
    ["http://r.example:5000/v2/", ["r.example:5000/a"], ["r.example/a", "r.example:500/a"]],
    ["https://r.example/v2/team/", ["r.example/team/a"], ["r.example/teams/a"]],
    ["r.example/team/app", ["r.example/team/app:1"], ["r.example/team/other"]],
    ["*.r.example", ["eu.r.example/a"], ["r.example/a", "a.eu.r.example/a"]],
    ["ab*-*ba.example", ["ab-ba.example/a", "abc-cba.example/a"], ["abba.example/a", "ab-bac.example/a"]],
    [`${"*a".repeat(30)}b.example`, [], [`${"a".repeat(60)}.example/a`]],
  ];
  for (const [server, matching, nonMatching] of cases) {
    const secrets = [secret({ auths: { [server]: login("u") } })];
    assert.deepEqual(
      [...matching, ...nonMatching].filter((image) => credentialsFor(image, secrets).length > 0),
      matching,
      server,
    );
  }
});

test("returns all matching credentials, most specific first, without a server address", () => {
  const secrets = [
    secret({ auths: { "*.example": login("wide"), "r.example": login("first") } }),
    secret({ "https://r.example": { Username: "second", Password: "p:w" } }, ".dockercfg"),
    secret({
      auths: { "r.example/team": { username: "overruled", auth: btoa("team:p:w").replaceAll("=", "") } },
    }),
  ];
  assert.deepEqual(
    credentialsFor("r.example/team/a", secrets),
    ["team", "first", "second", "wide"].map(login),
  );
});

test("ignores malformed entries", () => {
  const entries = [
    null,
    1,
    {},
    { auth: "!" },
    { auth: btoa("no colon") },
    { username: 1, password: [] },
    login("u"),
  ];
  const secrets = [
    { metadata: {} },
    secret(null),
    secret({ auths: 1 }),
    ...entries.map((entry) => secret({ auths: { "r.example": entry } })),
  ];
  assert.deepEqual(credentialsFor("r.example/a", secrets), [login("u")]);
});

test("a Secret that is not valid JSON causes no error that could quote it", () => {
  const data = { ".dockerconfigjson": btoa('{"auths": {"r.example": {"password": hush}}}') };
  assert.deepEqual(credentialsFor("r.example/a", [{ metadata: {}, data }]), []);
});
