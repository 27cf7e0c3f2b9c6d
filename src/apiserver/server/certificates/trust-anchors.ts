/** Validates the certificates of a ClusterTrustBundle. Dates, signatures and key usages are deliberately not checked. */
import { type Block, parsePemBlocks } from "#kube/kinds/core/key-pair.ts";
import { type FieldError, invalid, tooLong } from "#kube/kinds/field-error.ts";
import { parseDerCertificate } from "#lib/tls/certificate.ts";

const fieldPath = "spec.trustBundle";
const maxBytes = 1024 * 1024;

export function trustAnchorErrors(pem: string): FieldError[] {
  if (Buffer.byteLength(pem) > maxBytes) return [tooLong(fieldPath, maxBytes)];
  return problemsOf(parsePemBlocks(pem)).map((each) => invalid(fieldPath, "<value omitted>", each));
}

function problemsOf(blocks: readonly Block[]): string[] {
  if (blocks.length === 0) return ["at least one trust anchor must be provided"];
  const problems = blocks.flatMap((block, index) => {
    const problem = blockProblem(block);
    return problem === undefined ? [] : `entry ${index} ${problem}`;
  });
  if (problems.length > 0) return problems;
  const byContent = Map.groupBy(blocks.keys(), (index) => atob(blocks[index]!.content));
  return [...byContent.values()]
    .filter((indices) => indices.length > 1)
    .map((indices) => `duplicate trust anchor (indices [${indices.join(" ")}])`);
}

function blockProblem({ type, hasHeaders, content }: Block): string | undefined {
  if (type !== "CERTIFICATE") return `has bad block type: ${type}`;
  if (hasHeaders) return "has PEM block headers";
  const certificate = parseDerCertificate(Buffer.from(content, "base64"));
  if (certificate === undefined) return "does not parse as X.509";
  return certificate.isCa ? undefined : "does not have the CA bit set";
}
