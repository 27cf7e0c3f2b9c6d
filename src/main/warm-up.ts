/**
 * Loads everything that a node runs and ends: what was compiled is kept for the node itself. A file that is
 * missing here costs much: the one that has to be stripped of its types makes Node load its TypeScript parser
 * into that thread, about 20 MB for as long as the node runs.
 */
await Promise.all([
  import("./serve.ts"),
  import("./datastore.ts"),
  import("./control-plane.ts"),
  import("./node-components.ts"),
  import("./backup-keeper.ts"),
  import("./external-datastore.ts"),
  import("#manager/manager.ts"),
  import("#addons/custom/follower.ts"),
  import("#auth/sign-on/sign-on.ts"),
  import("#audit/policy-file.ts"),
  import("#audit/webhook.ts"),
  import("#encryption/management.ts"),
  import("#encryption/configured/follow-config.ts"),
  import("#encryption/configured/kms-provider.ts"),
  import("jose"),
  import("yaml"),
  import("#cluster/signing.ts"),
  import("./worker.ts"),
  import("./witness.ts"),
  import("./clean-up.ts"),
  import("./stand-down.ts"),
  import("#agent/fencing/machine.ts"),
  import("./stop-pods.ts"),
  import("#agentconfig/follow.ts"),
  import("#agent/stream/configz.ts"),
  import("#agent/stream/log-query.ts"),
  import("./images.ts"),
  import("#plugins/handshake.ts"),
  import("#agent/image-sharing/member.ts"),
  import("#agent/image-sharing/catalogue-route.ts"),
  import("#addons/registry/registry.ts"),
  import("#addons/registry/node-access.ts"),
  import("./query.ts"),
  import("./release-facts.ts"),
  import("#store/stored-format.ts"),
  import("./resilience.ts"),
  import("#cli/program.ts"),
  import("#cli/progress.ts"),
  import("#cli/upgrade/local-steps.ts"),
  import("#lab/program.ts"),
  import("#etcd/server.ts"),
  import("#web/dashboard.ts"),
  // Compiled, and then it refuses to run, since this is no replica's thread.
  import("#replica/thread.ts").catch(() => undefined),
]);

export {};
