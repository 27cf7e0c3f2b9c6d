import assert from "node:assert/strict";
import { test } from "node:test";
import { registryHosts } from "./registry-hosts.ts";
import { mergeSettings } from "./sources.ts";

test("a mirror gets the settings of its own entry, also if both spell out the default port", () => {
  for (const host of ["harbor.example", "harbor.example:443", "harbor.example:8443"]) {
    const text = JSON.stringify({
      registries: { "docker.io": { mirrors: [`https://${host}`] }, [host]: { "skip-verify": true } },
    });
    const { all } = mergeSettings({ flags: {}, environment: {}, directory: "/", file: { path: "/c", text } });
    const [hub] = registryHosts(all.registries!, assert.fail);
    assert.match(hub!.files["hosts.toml"]!, /harbor\.example.*skip_verify = true/s, host);
  }
});
