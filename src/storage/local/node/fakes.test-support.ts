/** Fake project quotas, which record limits without enforcing them. */
import type { Quotas } from "./directories.ts";

export class FakeQuotas implements Quotas {
  readonly limits = new Map<number, number>();
  areEnforced = (): boolean => true;
  read = (_: string, project: number) => ({ usedBytes: 0, isFree: !this.limits.has(project) });
  assign(): void {}
  limit(_: string, project: number, sizeBytes: number): void {
    if (sizeBytes === 0) this.limits.delete(project);
    else this.limits.set(project, sizeBytes);
  }
}
