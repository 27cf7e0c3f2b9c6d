/**
 * The cards on the Summary tab of an object (`subject`) that only some kinds have: containers, ports (as links through
 * the API server proxy), and the data of a ConfigMap or Secret.
 */
import type { ContainerStatus, PodStatus, ServiceSpec } from "#kube/kinds/types/core-v1.d.ts";
import { h } from "preact";
import { useState } from "preact/hooks";
import { dashboardApi, server } from "../api/connection.ts";
import { useCanI } from "../api/permissions.ts";
import { toneOf } from "../format.ts";
import type { View } from "../html.ts";
import { icon, tags } from "../html.ts";
import { useTask } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, card, errorAlert, pill } from "../widgets.ts";
import type { Subject } from "./subject.ts";
import { podSpecOf } from "./subject.ts";

const { button, code, div, form, input, li, p, pre, span, strong, ul } = tags;
const maxValueLength = 20_000;

export function Containers({ subject }: { subject: Subject }): View | undefined {
  const spec = podSpecOf(subject);
  if (spec === undefined) return undefined;
  const {
    initContainerStatuses = [],
    containerStatuses = [],
    ephemeralContainerStatuses = [],
  } = (subject.object["status"] ?? {}) as PodStatus;
  const statuses = [...initContainerStatuses, ...containerStatuses, ...ephemeralContainerStatuses];
  const strings = texts.object;
  const items = [...(spec.initContainers ?? []), ...spec.containers, ...(spec.ephemeralContainers ?? [])].map(
    ({ name, image, resources }) => {
      const status = statuses.find((each) => each.name === name);
      const notes = [
        strings.amounts("requests", resources?.requests),
        strings.amounts("limits", resources?.limits),
        strings.restarts(status?.restartCount ?? 0),
      ];
      return li(
        {},
        div(".spread", strong({}, name), status && pill(toneOf(stateOf(status)), stateOf(status))),
        code({}, image),
        p(".hint", notes.filter(Boolean).join(" · ")),
      );
    },
  );
  return card(strings.containers, undefined, ul(".entries", items));
}

function stateOf({ state }: ContainerStatus): string {
  return state?.running ? "Running" : ((state?.waiting ?? state?.terminated)?.reason ?? "Unknown");
}

export function Ports({ subject }: { subject: Subject }): View | undefined {
  const { kind, namespace, name, object } = subject;
  const [customPort, setCustomPort] = useState("");
  const task = useTask();
  const canI = useCanI();
  if (!["pods", "services"].includes(kind.id) || !canI("get", `${kind.id}/proxy`, namespace, name))
    return undefined;
  const ports =
    kind.id === "services"
      ? ((object["spec"] as ServiceSpec).ports ?? [])
      : podSpecOf(subject)!
          .containers.flatMap((each) => each.ports ?? [])
          .map((each) => ({ ...each, port: each.containerPort }));
  const openPort = (port: number, label = ""): void =>
    task.run(async () => {
      const scheme = /https/.test(label) || port === 443 || port === 8443 ? "https:" : "";
      const path = `api/v1/namespaces/${namespace}/${kind.plural}/${scheme}${name}:${port}/proxy/`;
      await dashboardApi("links", { body: { path: `/${path}` }, isIdempotent: true });
      open(server.value + path, "_blank", "noopener");
    });
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    openPort(Number(customPort));
  };
  const strings = texts.ports;
  return card(
    strings.title,
    undefined,
    form(
      { class: "tools", onSubmit },
      ports
        .filter(({ protocol = "TCP" }) => protocol === "TCP")
        .map(({ port, name: label }) =>
          button(
            { type: "button", onClick: () => openPort(port, label) },
            icon("link"),
            strings.open(port, label),
          ),
        ),
      kind.id === "pods" && [
        input({
          type: "number",
          min: 1,
          max: 65_535,
          required: true,
          "aria-label": strings.other,
          placeholder: strings.other,
          value: customPort,
          onInput: (event) => setCustomPort(event.currentTarget.value),
        }),
        button({ type: "submit" }, strings.openOther),
      ],
    ),
    errorAlert(task.error),
    p(".hint", strings.hint),
  );
}

export function Data({ subject: { kind, object } }: { subject: Subject }): View | undefined {
  if (kind.id !== "secrets" && kind.id !== "configmaps") return undefined;
  const entriesOf = (field: string) => Object.entries((object[field] ?? {}) as Record<string, string>);
  const items = entriesOf("data").map(([name, value]) =>
    kind.id === "secrets"
      ? h(SecretValue, { key: name, name, value })
      : li({ key: name }, strong({}, name), valueBlock(value)),
  );
  for (const [name, value] of entriesOf("binaryData"))
    items.push(li({ key: name }, strong({}, name), decodedBlock(value)));
  return items.length === 0 ? undefined : card(texts.object.data, undefined, ul(".entries", items));
}

/** The value is not added to the DOM until the user reveals it. */
function SecretValue({ name, value }: { name: string; value: string }): View {
  const [isShown, setShown] = useState(false);
  return li(
    {},
    div(
      ".spread",
      strong({}, name),
      actionButton(isShown ? texts.secret.hide(name) : texts.secret.show(name), () => setShown(!isShown)),
    ),
    isShown ? decodedBlock(value) : span({ class: "hint", "aria-hidden": "true" }, "••••••••••••"),
  );
}

/** Bytes that are not text stay in base64, because a copy of the decoded value would differ from them. */
function decodedBlock(base64: string): View | View[] {
  try {
    return valueBlock(new TextDecoder("utf-8", { fatal: true }).decode(Uint8Array.fromBase64(base64)));
  } catch {
    return [p(".hint", texts.secret.binary), valueBlock(base64)];
  }
}

function valueBlock(value: string): View {
  return pre({ tabIndex: 0 }, value.length > maxValueLength ? `${value.slice(0, maxValueLength)}…` : value);
}
