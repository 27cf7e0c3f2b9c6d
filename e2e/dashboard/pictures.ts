/**
 * Saves a dashboard screenshot and compares it with the golden image in `pictures/`. Golden images are downscaled, so
 * that they capture layout and colours but not names and times. Areas with dynamic content are transparent.
 * `UPDATE_GOLDEN=1` rewrites the images.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import pixelmatch from "pixelmatch";
import type { Page } from "playwright-core";
import { PNG } from "pngjs";

type Box = Record<"left" | "top" | "right" | "bottom", number>;

const outputDir = process.env["TRIVET_PICTURES"] ?? join(tmpdir(), "trivet-dashboard-pictures");
const dynamicSelector =
  ".plot, .log, .terminal, .gauge, .announcement p, .timeline, .kind-groups, .changed, tbody";
const scale = 8;
const maxChangedShare = 0.03;

/** Returns an error message if the screenshot differs from the golden image. */
export async function compareScreenshot(page: Page, name: string): Promise<string | undefined> {
  mkdirSync(outputDir, { recursive: true });
  const screenshot = await page.screenshot({ path: join(outputDir, `${name}.png`), caret: "initial" });
  const boxes = await page.evaluate<Box[]>(
    `[...document.querySelectorAll("${dynamicSelector}")].map((each) => each.getBoundingClientRect().toJSON())`,
  );
  const actual = downscale(PNG.sync.read(screenshot), boxes);
  const goldenPath = join(import.meta.dirname, "pictures", `${name}.png`);
  if (process.env["UPDATE_GOLDEN"] === "1") writeFileSync(goldenPath, PNG.sync.write(actual));
  const { share, marked } = difference(actual, PNG.sync.read(readFileSync(goldenPath)));
  const markedPath = join(outputDir, `${name}.changes.png`);
  writeFileSync(markedPath, PNG.sync.write(marked));
  return share > maxChangedShare
    ? `${Math.round(100 * share)} % of the screenshot differs: ${markedPath}`
    : undefined;
}

/** Averages each block of pixels. Masked areas stay transparent. */
function downscale(screenshot: PNG, masks: readonly Box[]): PNG {
  const small = new PNG({
    width: Math.floor(screenshot.width / scale),
    height: Math.floor(screenshot.height / scale),
  });
  for (let at = 0; at < small.width * small.height; at++) {
    const [x, y] = [scale * (at % small.width), scale * Math.floor(at / small.width)];
    if (masks.some((box) => x + scale > box.left && x < box.right && y + scale > box.top && y < box.bottom))
      continue;
    for (let channel = 0; channel < 4; channel++) {
      let sum = 0;
      for (let row = y; row < y + scale; row++)
        for (let column = x; column < x + scale; column++)
          sum += screenshot.data[4 * (row * screenshot.width + column) + channel]!;
      small.data[4 * at + channel] = sum / scale ** 2;
    }
  }
  return small;
}

function difference(actual: PNG, golden: PNG): { share: number; marked: PNG } {
  const { width, height } = actual;
  for (let at = 0; at < actual.data.length; at += 4)
    if (actual.data[at + 3] === 0 || golden.data[at + 3] === 0) actual.data.copy(golden.data, at, at, at + 4);
  const marked = new PNG({ width, height });
  const changed = pixelmatch(actual.data, golden.data, marked.data, width, height, {
    threshold: 0.05,
    includeAA: true,
  });
  return { share: changed / (width * height), marked };
}
