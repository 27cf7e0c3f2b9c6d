/** The banners above every page: the state of the connection, and warnings from the API server. */
import { Fragment, h } from "preact";
import { warnings } from "../api/connection.ts";
import { clusterStatus, hasNewServers, isDisconnected, lastFailover } from "../api/heartbeat.ts";
import type { View } from "../html.ts";
import { useStore } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, errorAlert, notice } from "../widgets.ts";

const strings = texts.connection;

export function Notices(): View | undefined {
  const [failover, apiWarnings, status] = [
    useStore(lastFailover),
    useStore(warnings),
    useStore(clusterStatus),
  ];
  if (useStore(isDisconnected)) return errorAlert(new Error(strings.lost));
  const closeButton = (dismiss: () => void) => actionButton(texts.close, dismiss);
  return h(
    Fragment,
    {},
    failover
      ? notice(
          strings.moved(failover.from, failover.to),
          closeButton(() => lastFailover.set(undefined)),
        )
      : hasNewServers(status) &&
          notice(
            strings.joined,
            actionButton(strings.reload, () => location.reload()),
          ),
    apiWarnings.length > 0 &&
      notice(
        strings.warned(apiWarnings),
        closeButton(() => warnings.set([])),
      ),
  );
}
