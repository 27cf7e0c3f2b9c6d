/** Installs and upgrades a large chart with the real Helm, and measures the servers' processes meanwhile. */
import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { must } from "../../e2e/harness/harness.ts";
import { cliTools } from "../../scripts/test-programs/clients.ts";
import { memoryOf, peakResidentMb } from "../datastore/process-memory.ts";
import { cpuMsOf } from "../datastore/process-time.ts";

/** Each figure is the sum over all processes. */
export interface Usage {
  beforeMb: number;
  peakMb: number;
  cpuMs: number;
}

/** Helm stores the whole chart in each release, compressed and in base64. Random bytes grow by a third on that way. */
const chartFileBytes = 735_000;
const template = `{{- range until 20 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: settings-{{ . }}
data:
  revision: {{ $.Release.Revision | quote }}
{{- end }}
`;

export async function measureUpgrades(
  kubeconfig: string,
  pids: readonly number[],
  upgrades: number,
): Promise<Usage> {
  using home = mkdtempDisposableSync(join(tmpdir(), "trivet-bench-helm-"));
  const chart = join(home.path, "chart");
  mkdirSync(join(chart, "templates"), { recursive: true });
  writeFileSync(join(chart, "Chart.yaml"), "apiVersion: v2\nname: large\nversion: 1.0.0\n");
  writeFileSync(join(chart, "templates/settings.yaml"), template);
  writeFileSync(join(chart, "data.bin"), randomBytes(chartFileBytes));

  const sum = (read: (pid: number) => number): number => pids.reduce((total, pid) => total + read(pid), 0);
  const beforeMb = sum((pid) => memoryOf(pid).residentMb);
  const cpuBeforeMs = sum(cpuMsOf);
  const env = { KUBECONFIG: kubeconfig, HOME: home.path };
  for (let revision = 0; revision <= upgrades; revision++)
    await must(cliTools.path("helm"), ["upgrade", "--install", "large", chart], { env });
  return { beforeMb, peakMb: sum(peakResidentMb), cpuMs: sum(cpuMsOf) - cpuBeforeMs };
}
