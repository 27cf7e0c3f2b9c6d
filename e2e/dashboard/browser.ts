/** Drives the dashboard in a real browser, and checks pages for console errors, accessibility and visual changes. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import axe from "axe-core";
import type { Browser, BrowserContextOptions, Locator, Page } from "playwright-core";
import { chromium } from "playwright-core";
import { needs } from "#lib/testing/needs.test-support.ts";
import { waitTimeoutMs } from "../harness/harness.ts";
import { compareScreenshot } from "./pictures.ts";

/** The headless shell omits Chromium's windows and menus, which would take a third of the time. */
const browserPath = process.env["TRIVET_BROWSER"] ?? "/usr/bin/chromium-headless-shell";
export const skipUnlessBrowser = existsSync(browserPath) ? false : needs.debianPackages;
export const desktopViewport = { width: 1360, height: 860 };

export function launchBrowser(...flags: string[]): Promise<Browser> {
  const args = ["--no-sandbox", "--disable-gpu", ...flags];
  return chromium.launch({ executablePath: browserPath, args });
}

/** One user's browser session. */
export class Visitor {
  readonly page: Page;
  readonly #url: string;
  readonly #errors: string[] = [];

  private constructor(page: Page, server: string) {
    this.page = page;
    this.#url = `${server}/trivet/dashboard/`;
    page.on("pageerror", (error) => this.#errors.push(error.stack ?? error.message));
    page.on("dialog", (dialog) => void dialog.accept());
    page.on("console", (message) => {
      // The browser logs failed requests even if the page handles them.
      if (
        message.type() === "error" &&
        !/^Failed to load resource|^WebSocket connection/.test(message.text())
      )
        this.#errors.push(`${message.location().url}: ${message.text()}`);
    });
  }

  static async of(browser: Browser, server: string, options: BrowserContextOptions = {}): Promise<Visitor> {
    const context = await browser.newContext({
      ignoreHTTPSErrors: true,
      viewport: desktopViewport,
      reducedMotion: "reduce",
      colorScheme: "dark",
      ...options,
    });
    context.setDefaultTimeout(waitTimeoutMs);
    return new Visitor(await context.newPage(), server);
  }

  /** Opens a route, which is the part of the URL after "#/". */
  async go(route = ""): Promise<void> {
    await this.page.goto(`${this.#url}#/${route}`);
  }

  async signIn(token: string): Promise<void> {
    await this.page.getByLabel("Token").fill(token);
    await this.page.keyboard.press("Enter");
    await this.page.getByLabel("Token").waitFor({ state: "detached" });
  }

  async sees(text: string | RegExp, selector?: string): Promise<void> {
    const { page } = this;
    try {
      const found = selector === undefined ? page.getByText(text) : page.locator(selector, { hasText: text });
      await found.filter({ visible: true }).first().waitFor();
    } catch (cause) {
      const shown = await this.page.locator("body").innerText();
      throw new Error(`${String(text)} is not in: ${shown} ${this.#errors.join("\n")}`, { cause });
    }
  }

  /** Waits for a chart whose accessible label matches. */
  async seesChart(label: RegExp): Promise<void> {
    await this.page.getByLabel(label).locator("canvas").waitFor();
  }

  /** Clicks a button in the open dialog, or on the page if no dialog is open. */
  async press(name: string): Promise<void> {
    const dialog = this.page.locator("dialog[open]");
    await ((await dialog.count()) > 0 ? dialog : this.page)
      .getByRole("button", { name, exact: true })
      .first()
      .click();
  }

  /** Clicks Undelete or Roll back, confirms the plan, and waits for the result. */
  async undo(name: string, result: string | RegExp, within: Page | Locator = this.page): Promise<void> {
    await within.getByRole("button", { name, exact: true }).first().click();
    await this.confirm(result);
  }

  /** Submits the open dialog, and waits for the toast. */
  async confirm(result: string | RegExp): Promise<void> {
    await this.page.locator("dialog [type=submit]").click();
    await this.page.locator("dialog").waitFor({ state: "detached" });
    await this.sees(result, ".announcement");
  }

  /**
   * Runs axe-core's checks for WCAG 2.2 AA and best practices. If `name` is given, also saves and compares a
   * screenshot.
   */
  async inspect(name?: string): Promise<void> {
    const changed = name && (await compareScreenshot(this.page, name));
    if (await this.page.evaluate("typeof axe === 'undefined'")) await this.page.evaluate(axe.source);
    const { violations } = await this.page.evaluate<axe.AxeResults>(
      "axe.run({ preload: false, resultTypes: ['violations'], rules: { 'target-size': { enabled: true } } })",
    );
    const accessibilityErrors = violations.map(
      ({ id, nodes }) => `${id}: ${nodes[0]?.html} ${nodes[0]?.failureSummary}`,
    );
    const tooWide = await this.page.evaluate<number>(
      "Math.max(...[...document.querySelectorAll('html, main')].map((each) => each.scrollWidth - each.clientWidth))",
    );
    const found = [
      ...accessibilityErrors,
      ...(changed === undefined ? [] : [changed]),
      ...this.#errors.splice(0),
      ...(tooWide > 0 ? [`${tooWide} px too wide`] : []),
    ];
    assert.deepEqual(found, [], name ?? this.page.url());
  }

  async close(): Promise<void> {
    await this.page.context().close();
    assert.deepEqual(this.#errors, []);
  }
}
