/** Reports how much of a volume's data has been transferred. */
import { formatMebibytes } from "#lib/async/progress.ts";

const intervalMs = 3_000;

export async function* withProgress(
  data: AsyncIterable<Uint8Array>,
  report: (progress: string) => void,
  totalBytes?: number,
): AsyncIterable<Uint8Array> {
  let doneBytes = 0;
  let reportedMs = performance.now();
  for await (const chunk of data) {
    yield chunk;
    doneBytes += chunk.length;
    if (performance.now() - reportedMs < intervalMs) continue;
    reportedMs = performance.now();
    report(
      `${formatMebibytes(doneBytes)} ${totalBytes === undefined ? "so far" : `of ${formatMebibytes(totalBytes)}`}`,
    );
  }
}
