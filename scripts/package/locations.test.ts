import assert from "node:assert/strict";
import { test } from "node:test";
import { locationsOf, parseRepository } from "./locations.ts";

test("every form of a remote gives the same repository, without credentials", () => {
  for (const address of [
    "https://github.com/Owner/Name",
    "https://user:token@github.com/Owner/Name.git/",
    "git@github.com:Owner/Name.git",
    "ssh://git@github.com:22/Owner/Name",
  ])
    assert.equal(parseRepository(address), "https://github.com/Owner/Name", address);
  for (const address of [
    "",
    "/srv/git/name",
    "http://host/owner/name",
    "https://host/name",
    "https://host/a/b'$(id)",
  ])
    assert.equal(parseRepository(address), undefined, address);
});

test("the image is in the forge's registry, under a lower-case name", () => {
  assert.equal(locationsOf("https://github.com/Owner/Name").image, "ghcr.io/owner/name");
  assert.equal(locationsOf("https://forge.test:8443/Owner/Name").image, "forge.test:8443/owner/name");
});
