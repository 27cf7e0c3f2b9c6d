/**
 * Declares the state that the dashboard tests share: one node that runs the sample application "shop", and the browser
 * session of the administrator `alice`.
 */
import type { Browser } from "playwright-core";
import type { Kubectl, Outcome } from "../harness/harness.ts";
import type { Visitor } from "./browser.ts";

export interface DashboardFixture {
  browser: Browser;
  server: string;
  kubectl: Kubectl;
  alice: Visitor;
  trivet(...args: string[]): Promise<Outcome>;
  /** Runs kubectl in the shop's namespace. The arguments are split at spaces. */
  shop(command: string): Promise<string>;
  /** The name of one pod of the `web` Deployment. */
  webPod: string;
}
