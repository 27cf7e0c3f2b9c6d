/**
 * All user interface strings. Text from the cluster (problems, API errors, column names, field help) is shown
 * unchanged.
 */

function pluralize(count: number, singular: string, plural = `${singular}s`): string {
  return `${count.toLocaleString("en")} ${count === 1 ? singular : plural}`;
}

function abbreviateList(names: readonly string[]): string {
  return names.slice(0, 3).join(", ") + (names.length > 3 ? ` and ${names.length - 3} more` : "");
}

export const texts = {
  loading: "Loading…",
  working: "Working…",
  nothing: "Nothing yet.",
  close: "Close",
  cancel: "Cancel",
  namespace: "Namespace",
  ago: (age: string) => `${age} ago`,
  andMore: (count: number) => `and ${count} more`,
  showMore: (count: number) => `Show ${count} more`,

  frame: {
    brand: "Trivet",
    tabTitle: (page: string) => `${page} · Trivet`,
    skip: "Skip to content",
    menu: "Menu",
    theme: "Toggle dark mode",
    searchKeys: "Ctrl K",
    allNamespaces: "All namespaces",
    groups: {
      workloads: "Workloads",
      networkAndData: "Network and data",
      cluster: "Cluster",
      custom: "Custom",
    },
    unsaved: (name: string) => `Unsaved: ${name}`,
    newObjects: "new objects",
    oldBrowser: "This browser is too old for the dashboard. Use a browser from late 2025 or later.",
    noSuchPage: "Page not found",
    broken: (reason: string) => `Failed to render this page: ${reason}`,
  },

  connection: {
    through: (node: string) => `Connected to ${node}`,
    none: "Not connected",
    noResponse: "The node is not responding.",
    unconfirmed: "The node did not respond. The change may still have been applied: check before you retry.",
    lost: "No node is responding, so the data shown may be out of date. The dashboard keeps retrying. It can fail over to another node only if the browser trusts the cluster's CA and the page was opened at a node's address.",
    moved: (from: string, to: string) => `${from} is unavailable. The dashboard has switched to ${to}.`,
    joined:
      "A node has joined since this page was loaded. Reload the page so that it can fail over to the new node.",
    reload: "Reload",
    warned: (warnings: readonly string[]) => warnings.map((each) => `Warning: ${each}`).join("\n"),
    partMissing: "Failed to load part of the dashboard. If the node has been upgraded, reload the page.",
  },

  signIn: {
    lead: "Sign in to your cluster.",
    token: "Token",
    submit: "Sign in",
    signOut: "Sign out",
    with: (issuer: string) => `Sign in with ${issuer}`,
    kubeconfigHint: "If you have a kubeconfig from trivet users add, paste it as the token.",
    tokenHint: "To create a read-only token without access to Secrets, run:",
    certificateHint: "You do not need a token if you use a client certificate or kubectl proxy.",
    invalid: "This token is not valid.",
    rejected: (reason: string) => `Single sign-on failed. ${reason}`,
    popupBlocked: "The browser blocked the sign-in window. Allow pop-ups and try again.",
    closeWindow: "You can close this window.",
    expired: "Your session has expired. Sign in again to continue.",
    drafts: (count: number) =>
      `This page keeps ${pluralize(count, "unsaved manifest")} for the same user's next sign-in. Do not close or reload it before then.`,
  },

  overview: {
    title: "Overview",
    nodesReady: "nodes ready",
    deploymentsReady: "deployments available",
    volumesHealthy: "replicated volumes healthy",
    podsReady: "pods ready",
    backups: "Backups",
    lastBackup: (age: string) => `last taken ${age} ago`,
    changes: "Latest changes",
    condition: (node: string, type: string, status: string) =>
      type !== "Ready"
        ? `${node} has ${type}`
        : status === "True"
          ? `${node} became ready`
          : `${node} is no longer ready`,
  },

  problems: {
    checking: "Checking for problems…",
    none: (namespace: string) =>
      namespace === "" ? "No problems found" : `No problems found in ${namespace}`,
    noneSeen: "No problems found in the resources that you can access",
    count: (count: number) => pluralize(count, "problem"),
    alike: (count: number) => ` and ${count} similar`,
    undiagnosed: (count: number) => `${pluralize(count, "more pod is", "more pods are")} not ready.`,
    showLogs: "Show logs",
    severities: { failure: "Failure", warning: "Warning" },
  },

  risks: {
    title: "Resilience to node failure",
    lead: "Simulates the failure of each node to find workloads that would not recover automatically.",
    check: "Check",
    checking: "Checking…",
    none: "No workload is at risk.",
  },

  members: {
    title: "Datastore",
    offline: "offline",
    vacant: "trivet add-node",
    simulate: "Simulate the failure of",
    role: (role: string, isWitness: boolean) => (isWitness ? `witness, ${role}` : role),
    behind: (entries: number) => `${entries} entries behind`,
    facts: (term: number, revision: number) => `Term ${term}, revision ${revision.toLocaleString("en")}`,
    external: ({ alive, members }: { alive: number; members: number }) =>
      `External etcd: ${alive} of ${members} members are reachable.`,
    faultTolerance(failures: number, members: number): string {
      if (failures < 0) return "No quorum: writes are unavailable";
      if (failures > 0) return `Tolerates ${pluralize(failures, "node failure")}`;
      return members < 3 ? "High availability needs 3 nodes" : "Cannot tolerate a node failure";
    },
    failover(
      failedMember: string,
      after: { hasQuorum: boolean; needsElection: boolean; replacement: string | undefined },
    ): string {
      if (!after.hasQuorum)
        return `Without ${failedMember} there is no quorum: writes fail until it recovers. Pods on other nodes keep running.`;
      const first = after.needsElection
        ? "The other voters elect a leader, and writes resume."
        : "Writes continue without interruption.";
      const then =
        after.replacement === undefined
          ? "No standby is available to replace the voter."
          : `After 10 seconds, a standby or spare such as ${after.replacement} is promoted to voter.`;
      return `${first} ${then}`;
    },
  },

  nodes: {
    title: "Nodes",
    all: (count: number) => `All ${count}`,
    controlPlane: "control plane",
    worker: "worker",
    ready: "Ready",
    notReady: "Not ready",
    offline: "Offline",
    cordoned: "Cordoned",
    pods: (count: number, unready: number) =>
      (unready > 0 ? `${count - unready}/` : "") + pluralize(count, "pod"),
  },

  search: {
    title: "Search",
    placeholder: "Name, kind, app=web, 10.42.0.7",
    results: "Results",
    kind: "Kind",
    reading: "Loading objects…",
    found(count: number, max: number, namespace: string, missed: readonly string[]): string {
      const where = namespace === "" ? "" : ` in ${namespace}`;
      const gaps = missed.length === 0 ? "" : ` Results may be incomplete for: ${abbreviateList(missed)}.`;
      return `${count === max ? "The first " : ""}${pluralize(count, "result")}${where}.${gaps}`;
    },
  },

  kinds: { title: "All kinds", filter: "Filter kinds", core: "core" },

  list: {
    filter: "Filter: text, app=web",
    wide: "All columns",
    count: (shown: number, all: number) =>
      (shown === all ? "" : `${shown.toLocaleString("en")} of `) + all.toLocaleString("en"),
    usage: "Usage at the latest sample",
    keys: "Press / to filter and the arrow keys to select a row. Then press Y for YAML, L for logs, S for a shell or C for metrics.",
    none: "No resources found.",
    stale: (reason: string) => `Live updates are interrupted, retrying: ${reason}`,
    noMatch: "No matches.",
    unknownKind: "The cluster does not serve this kind.",
  },

  object: {
    views: "Views of this object",
    tabs: {
      summary: "Summary",
      yaml: "YAML",
      logs: "Logs",
      shell: "Shell",
      metrics: "Metrics",
      history: "History",
    },
    noSuchTab: "This view is not available here.",
    deleted: "This object has been deleted. Its last known state is shown.",
    missing: "Object not found.",
    terminating: (finalizers: readonly string[]) =>
      `This object is being deleted${finalizers.length === 0 ? "" : `, and is waiting for the finalizers ${abbreviateList(finalizers)}`}.`,
    relations: "Related objects",
    created: "Created",
    labels: "Labels",
    annotations: "Annotations",
    showAnnotations: (count: number) => `Show ${count}`,
    conditions: "Conditions",
    events: "Events",
    noEvents: "No recent events.",
    containers: "Containers",
    data: "Data",
    restarts: (count: number) => (count === 0 ? "" : pluralize(count, "restart")),
    amounts: (what: "requests" | "limits", amounts: Record<string, string> = {}) =>
      Object.keys(amounts).length === 0
        ? ""
        : `${what} ${Object.entries(amounts)
            .map(([name, amount]) => `${name} ${amount}`)
            .join(", ")}`,
  },

  secret: {
    show: (key: string) => `Show ${key}`,
    hide: (key: string) => `Hide ${key}`,
    hidden: "The YAML is hidden because it contains the Secret's values.",
    showAll: "Show YAML",
    binary: "Binary data, shown in base64.",
  },

  ports: {
    title: "Ports",
    open: (port: number, name = "") => `Open ${port} ${name}`.trim(),
    other: "Port",
    openOther: "Open",
    hint: "Opens in a new tab through the API server, isolated from this page.",
  },

  actions: {
    scale: "Scale",
    replicas: "Replicas",
    scaled: (name: string, replicas: number) => `Scaled ${name} to ${replicas}.`,
    restart: "Restart",
    restartLead: "This starts a rollout that replaces the pods.",
    restarted: (name: string) => `${name} is restarting.`,
    rollBack: "Roll back",
    revision: (number: number) => `Revision ${number}`,
    noRevision: "No previous revision found.",
    rolledBack: (name: string, revision: number) => `Rolling back ${name} to revision ${revision}.`,
    resumeRollout: "Resume rollout",
    rolloutResumed: (name: string) => `${name} is no longer paused.`,
    runNow: "Run now",
    suspend: "Suspend",
    resume: "Resume",
    suspended: (name: string, isSuspended: boolean) => `${isSuspended ? "Suspended" : "Resumed"} ${name}.`,
    cordon: "Cordon",
    uncordon: "Uncordon",
    cordoned: (name: string, isCordoned: boolean) => `${isCordoned ? "Cordoned" : "Uncordoned"} ${name}.`,
    drain: "Drain",
    drainLead: (pods: number) =>
      `This cordons the node and evicts ${pluralize(pods, "pod")}. DaemonSet pods are not evicted.`,
    drainLoss: (pods: readonly string[]) =>
      `Also evict pods that have no controller or would lose emptyDir data: ${abbreviateList(pods)}`,
    drainNeedsConsent: "The drain stopped, because a new pod has no controller or would lose emptyDir data.",
    draining: (remaining: number, blockedReason = "") =>
      `Waiting for ${pluralize(remaining, "pod")}. ${blockedReason}`,
    drained: (name: string) => `Drained ${name}.`,
    delete: "Delete",
    deleteLead: (kind: string) => `This deletes the ${kind} and all objects that belong to it.`,
    deleted: (name: string) => `Deleted ${name}.`,
  },

  editor: {
    label: "Manifest",
    help: "Field documentation",
    helpLead: "Place the cursor on a field to see its documentation. Press Ctrl+Space for completions.",
    following: "The manifest updates live until you edit it.",
    readOnly: "You have read-only access to this object.",
    unsaved: "Unsaved changes.",
    goneWhileEdited: "The object was deleted while you were editing it. Undelete it to save your changes.",
    review: "Review changes",
    discard: "Discard",
    save: "Save",
    saved: (name: string) => `Saved ${name}.`,
    noDifference: "There are no changes to save.",
    conflicts: (fields: readonly string[]) =>
      `Another client changed ${abbreviateList(fields)} while you were editing. Saving overwrites those changes.`,
    changedAgain:
      "Nothing was saved, because another client has changed the object since your review. Check the updated diff.",
    onlyOne: "The manifest must contain exactly one object.",
    notAnObject: "Each object needs apiVersion, kind and metadata.",
    atLine: (line: number, problem: string) => `Line ${line}: ${problem}`,
    duplicateKey: (name: string) => `Duplicate key "${name}".`,
    unknownField: (name: string) => `Unknown field "${name}".`,
    wrongType: (type: string) => `Expected a value of type ${type}.`,
  },

  create: {
    title: "Create",
    into: (namespace: string) => `in ${namespace}, unless the manifest sets a namespace`,
    fromFile: "From a file",
    fromClipboard: "From the clipboard",
    submit: "Create objects",
    created: "Created",
    failed: "Failed",
    tooLarge: "The input is larger than 3 MiB. Use kubectl instead.",
    noClipboard: "The browser denied access to the clipboard. Paste into the editor instead.",
  },

  logs: {
    label: "Log",
    search: "Search the log",
    container: "Container",
    all: "All containers",
    follow: "Follow",
    previous: "Previous container",
    download: "Download",
    nothingYet: "Nothing has been logged yet.",
    noEarlierRun: "No container has a previous instance.",
    tooMany: (shown: number, all: number) =>
      `Showing the logs of ${shown} of ${all} containers. Select a container to see its log.`,
    extent: (lines: number, kept: number | undefined, tail: number) =>
      `${pluralize(lines, "line")}. ${kept === undefined ? `At most ${pluralize(tail, "earlier line")} are loaded per container` : `Only the last ${pluralize(kept, "line")} are kept here`}; download the log to see more.`,
  },

  shell: {
    label: "Terminal",
    start: "Start a shell",
    end: "Close the shell",
    reset: "Reset the terminal",
    keys: (container: string) => `Container ${container}. Press Shift+Tab to leave the terminal.`,
    proxyRejects:
      "kubectl proxy rejects shell requests by default. To allow them for everyone who can reach its port, start it with --reject-paths='^/api/v1/.*/(exec|attach|portForward|run)(/|$)'",
    nothingRuns: "No container is running.",
    debug: "Add a debug container",
    debugVerb: "Debug",
    debugLead:
      "This adds an ephemeral container that can see the target container's processes. It cannot be removed from the pod.",
    image: "Image",
    awaiting: (name: string, reason = "") => `Waiting for ${name} to start. ${reason}`,
    ended: (reason: string) =>
      reason === "" ? "The shell session ended." : `The shell session ended: ${reason}`,
    nodeGone: "the node that hosted the session is not responding",
    inputWaits: (reason: string) => `Your input is queued until the node accepts it. ${reason}`,
  },

  metrics: {
    title: "Metrics",
    cpu: "CPU",
    memory: "Memory",
    network: "Network",
    networkIn: "Network received",
    networkOut: "Network sent",
    requests: (node: string | undefined) => `API requests${node ? ` to ${node}` : ""}`,
    latency: (node: string | undefined) => `API latency${node ? ` on ${node}` : ""}`,
    time: "time",
    used: "used",
    requested: "requested",
    limit: "limit",
    received: "received",
    sent: "sent",
    total: "total",
    failed: "failed",
    mean: "mean",
    timeRange: "Time range",
    span: (hours: number) =>
      hours === 1
        ? "Last hour"
        : `${hours > 24 ? pluralize(hours / 24, "day") : pluralize(hours, "hour")}, from Prometheus`,
    nothingYet: "No data yet. A graph needs three samples, which are taken 30 seconds apart.",
    altText: (line: string, last: string, max: string) => `${line}: current ${last}, peak ${max}.`,
    more: (count: number) =>
      `${pluralize(count, "more object is", "more objects are")} not shown. Open an object to see its metrics.`,
  },

  history: {
    title: "History",
    off: 'The undo history is disabled. To enable it, run "trivet settings set undo-history=7d".',
    slider: "Point in time",
    now: "Now",
    before: (time: string, age: string) => `Just before ${time}, ${age} ago`,
    since: (changes: number, objects: number) =>
      `${pluralize(changes, "change")} to ${pluralize(objects, "object")} since then`,
    start: (time: string) => `From ${time}`,
    filter: "Filter: kind, name, author",
    system: "Show system changes",
    refresh: "Refresh",
    nothing: "Nothing has changed since then.",
    same: "The object is the same as at the selected time.",
    actions: { created: "Created", changed: "Changed", deleted: "Deleted" },
    by: (user: string | undefined, manager: string) =>
      `${user ? `by ${user}` : "user not recorded"}${manager && ` (field manager ${manager})`}`,
    steps: (count: number) => `${count} changes`,
    undelete: "Undelete",
    rollBack: "Roll back",
    rollBackToPoint: "Roll back to this point",
    rollBackChange: (time: string) => `Roll back to just before ${time}`,
    stepActions: {
      create: "Restore",
      finish: "Complete",
      update: "Roll back",
      replace: "Replace",
      delete: "Delete",
      leave: "Skip",
    },
    nothingToDo: "There is nothing that you can restore.",
    command: "The equivalent command, on a control-plane node:",
    planChanged:
      "Nothing was restored, because the cluster has changed since the plan was made. Check the updated plan.",
  },
};
